# The controller runs on the machine itself, and logs in from the network outside.
install -D -o ubuntu /root/key.pub /home/ubuntu/.ssh/authorized_keys
export RUNTIME_SSH="nsenter --net=/run/netns/outside ssh -i /root/key -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null"
reach_port() { echo "host \"web\" { address = \"ssh://ubuntu@10.0.0.2:$1\" }" > hosts.hcl; }
