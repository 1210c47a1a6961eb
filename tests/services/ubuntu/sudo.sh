reach_port 22; echo ubuntu:correct-horse | chpasswd; rm -f /etc/sudoers.d/90-cloud-init-users
echo "role \"users\" { people = { ada = { keys = [\"$(cat /root/key.pub)\"], sudo = true }, bob = { keys = [] } } }" > site.hcl
# `script` is the terminal that asks.
with_password() { echo "$1" | script --quiet --return --command 'runtime apply --on web --yes --ask-sudo-password' output; }
[ $VERSION = 26.04 ] || echo 'Defaults log_input, !compress_io' > /etc/sudoers.d/audit

exits 1 apply --on web; grep 'pass `--ask-sudo-password`' output
not with_password wrong; grep 'refused the password' output
with_password correct-horse; test "$(login ada@10.0.0.2 sudo whoami)" = root

if [ $VERSION = 26.04 ]; then
    sudo --version 2>&1 | grep sudo-rs
else
    test -s /var/log/sudo-io/00/00/01/stdin; not grep -r correct-horse /var/log/sudo-io
    for option in requiretty noexec; do
        printf 'ubuntu ALL=(ALL) NOPASSWD:ALL\nDefaults %s\n' $option > /etc/sudoers.d/audit
        exits 1 plan --on web; grep "!$option" output
    done
fi
