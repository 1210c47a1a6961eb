# The steps of the bench `tools`. Each tool takes the name of the job: `files` or `web`.
cd /root/tools
export PYTHONPATH=/root/python PATH=$PATH:/root/python/bin
export ANSIBLE_PIPELINING=1 ANSIBLE_PYTHON_INTERPRETER=/usr/bin/python3

run_runtime() { /root/runtime apply "$1.hcl" --on root@127.0.0.1 --yes; }
run_Ansible() { python3 -m ansible playbook --inventory 127.0.0.1, "$1.yaml"; }
run_pyinfra() { python3 -m pyinfra -y 127.0.0.1 "$1.py"; }
run_Puppet() { puppet apply --detailed-exitcodes "$1.pp" || test $? = 2; }

prepare() {
    install /run/machine/bin/runtime* /root/runtime; chown -R root: .; python3 -m compileall -q /root/python > /dev/null
    ssh-keygen -qt ed25519 -N '' -f /root/.ssh/id_ed25519; cp /root/.ssh/id_ed25519.pub /root/.ssh/authorized_keys
    ssh-keyscan 127.0.0.1 > /root/.ssh/known_hosts
    mkdir files; for number in $(seq 19); do echo "setting = $number" > files/$number; done; edit
}

edit() { date +%N > version; echo "server { listen 81; root /srv/bench; add_header Version $(cat version); }" > files/0; }

# The next run of runtime also has to send the program.
reset() {
    apt-get purge -qq nginx nginx-common; userdel web || true
    rm -rf /srv/bench /etc/nginx /var/lib/runtime /var/cache/runtime /var/cache/puppet/state
}

check_files() { diff -r files /srv/bench; }
check_web() { sleep 0.5; curl -sfi 127.0.0.1:81 | grep "Version: $(cat version)"; test "$(stat -c %U /srv/bench/index.html)" = web; }
