mkdir -p /opt/app/bin; echo old | tee /etc/replaced /etc/edited /opt/app/bin/old
copy_root; setfiles -m -F -r /run/vm/root /etc/selinux/default/contexts/files/file_contexts /run/vm/root
power_on 1024 'security=selinux enforcing=1'; test "$(vm getenforce)" = Enforcing

install -D /bin/true app/bin/new; cp /bin/true app/bin/old; tar -czf app.tar.gz app; cp /root/key.pub ada.pub; cp /root/virtual_machines/selinux.hcl site.hcl
exits 4 plan --on vm; grep 'setsebool -P allow_execmem on' output; vm setsebool -P allow_execmem on

# Only the files with a label from `chcon` differ from the policy, before the run and after it. `mkswap` sets the label of its file.
wrong_labels() { vm 'restorecon -Rnv /etc /home /opt /srv /usr/local /var/www /swapfile -i' | grep -v 'as customized.*swapfile_t' | sort; }
vm chcon -t var_log_t /etc/replaced /etc/edited /opt/app/bin/old; wrong_labels > before; test "$(grep -c var_log_t before)" = 3
exits 2 apply --on vm --confirm 10m
test "$($RUNTIME_SSH ada@vm whoami)" = ada; wrong_labels | diff before -
vm 'getsebool httpd_can_sendmail | grep on$; ls -Z /srv/site/index.html | grep httpd_sys_content_t'

# A lock-out, a new label, and a power cut. The boot must roll the run back.
vm 'cat > lock.hcl; runtime apply lock.hcl --confirm 1h; chcon -u user_u /etc/ssh/sshd_config.d/a.conf; sync' << 'END'
resource "file" "a" {
  path    = "/etc/ssh/sshd_config.d/a.conf"
  content = "AllowUsers nobody\n"
}
resource "service" "ssh" {
  name = "ssh"
  meta { subscribe = [file.a] }
}
END
cut_power; power_on 1024 'security=selinux enforcing=1'
vm 'test ! -e /etc/ssh/sshd_config.d/a.conf'
exits 0 plan --on vm
vm 'setsebool httpd_can_sendmail off'; exits 2 plan --on vm --only selinux_boolean.a; grep 'running kernel' output
