echo 'role "docker" {}' | settle
tar -c -C /usr bin/busybox | docker import - busybox
start() { docker run -d --name "$1" --stop-timeout 0 busybox /bin/busybox sleep 999; }
start old; docker inspect old | grep '"max-size": "50m"'

# As on a server that has had Docker without the role.
echo '{"debug": false}' > /etc/docker/daemon.json; docker rm -f old; systemctl reset-failed; systemctl restart docker; start old
before=$(docker inspect -f '{{.State.Pid}}' old)
change '{}' '{ log_size = "9m" }'
start new; docker inspect new | grep '"max-size": "9m"'
test "$(docker inspect -f '{{.State.Pid}}' old)" = "$before"; grep debug /etc/docker/daemon.json

docker run -d --name open -p 81:80 busybox /bin/busybox sleep 999
echo 'role "firewall" {}' > other.hcl; exits 2 plan other.hcl; grep '81/tcp to everybody, past the firewall; write `127.0.0.1:81:80`' output
echo 'role "firewall" { open = { a = { port = 81, from = ["10.0.0.9"] } } }' > other.hcl; exits 1 apply other.hcl --undo-on-failure; grep 'can restrict the port 81' output
docker run -d --name crashing --restart always busybox /bin/busybox false
# Between two crashes, the container runs for a moment.
eventually 'code=0; runtime status > output || code=$?; grep -q "crashing keeps restarting" output'; test $code = 1

docker rm -f old new open crashing
change 'role "docker"' 'resource "container" "app" {\nname = "app"\nimage = "busybox"\ncommand = ["/bin/busybox", "sleep", "999"]\noptions = ["--stop-timeout=0"]\n}\n&'
# The unit allows three starts in a minute, and this test is faster.
systemctl reset-failed
remove
not pgrep dockerd
