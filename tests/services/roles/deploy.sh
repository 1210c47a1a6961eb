# Deploys behind nginx or Caddy, as $ROLE says, while visitors send 20 requests a second. Each tenth takes two seconds.
cat > /root/visitors.py << 'END'
import itertools, ssl, threading, time, urllib.request
context, log = ssl.create_default_context(cafile="/root/root.pem"), open("/root/answers", "ab", 0)
def visit(path):
    try: log.write(urllib.request.urlopen("https://shop.test" + path, context=context, timeout=60).read() or b"empty\n")
    except Exception as error: log.write(f"{time.ctime()} {error}\n".encode())
for count in itertools.count():
    threading.Thread(target=visit, args=["/" if count % 10 else "/cgi-bin/slow"]).start(); time.sleep(0.05)
END
echo 'role "docker" {}' | settle

# Writes the archive of an image, which Docker then no longer has.
build() {
    rm -rf image; mkdir -p image/bin image/cgi-bin; cp /usr/bin/busybox image/bin; ln -s busybox image/bin/sh
    printf '#!/bin/sh\nsleep ${QUERY_STRING:-2}; echo; echo %s\n' $1 | install /dev/stdin image/cgi-bin/slow
    printf '#!/bin/sh\necho Status: 500 Broken; echo\n' | install /dev/stdin image/cgi-bin/index.cgi
    printf '#!/bin/sh\necho %s >> /uploads/migrations; echo "cannot use $KEY"; sleep 2; test ! -e /uploads/broken\n' $1 | install /dev/stdin image/bin/migrate
    [ $1 = broken ] || echo $1 > image/index.html
    tar -c -C image . | docker import --change "CMD httpd -h /; sleep ${2:-9999}; exit 1" - shop:$1
    docker save shop:$1 | gzip -1 > $1.tar.gz; docker rmi shop:$1
}
build one; build two; build broken; build crashing 3
tar -c image | docker import - foreign
choose() { sed -i "s/version = .* }/version = \"$1\" }/; s/min_ready_seconds = .*/min_ready_seconds = ${2:-1}/" site.hcl; }
serves() { test "$(get https://shop.test)" = $1; not grep -vx 'one\|two' /root/answers; test "$(docker ps -a --format '{{.Names}}')" = shop; }

# The container dies at once when it is stopped, so only the run can save its open requests.
settle << END
locals { version = "one" }
role "docker" {}
resource "container" "shop" {
  name = "shop"
  image = "shop:\${local.version}"
  archive = "\${local.version}.tar.gz"
  ports = ["127.0.0.1:8080:80"]
  volumes = ["uploads:/uploads"]
  options = ["--stop-timeout=0"]
  zero_downtime = "https://shop.test/"
  start_timeout = 8
  min_ready_seconds = 1
}
role "$ROLE" {
  acme_server = "https://acme.test:14000/dir"
  sites = { "shop.test" = { proxy = "http://127.0.0.1:8080" } }
}
END
systemd-run -u visitors -p NetworkNamespacePath=/run/netns/outside python3 /root/visitors.py
eventually 'grep -q one /root/answers'

choose two; exits 2 plan; grep 'uploads:/uploads" at once' output; exits 2 apply; serves two
runtime undo --yes; serves one
choose broken; exits 1 apply -v; grep 'with 500' output; grep 'state: nothing was changed' output; serves one
runtime undo --dry-run > output || true; grep 'have failed without a change' output
choose crashing null; exits 1 apply; serves one

# Kills a deploy once the condition holds.
interrupt() { choose $1 2; runtime apply --again > output 2>&1 & eventually "$2"; kill -9 $!; wait; sleep 1; }
# This request is still open when the run after the kill begins.
long_visit() { (set +x; get --retry 0 --max-time 60 'https://shop.test/cgi-bin/slow?12' >> /root/answers 2>&1 &); }
marked='test -e /var/lib/runtime-stand-ins/8080'; own='curl -s --noproxy \* 127.0.0.1:8080'
interrupt two 'curl -s --noproxy \* 127.0.0.250:8080'
long_visit; interrupt two "$marked"
interrupt two "! $own"
interrupt two "$own | grep two"
long_visit; interrupt two "! $marked"
runtime apply; serves two; exits 0 apply

if [ $ROLE = nginx ]; then
    uploads=$(docker volume inspect --format '{{.Mountpoint}}' uploads)
    migrated() { test "$(xargs < $uploads/migrations)" = "$1"; }
    cp site.hcl plain.hcl; choose one
    sed -i 's|^  start_timeout.*|&\n  migration = ["/bin/migrate"]\n  environment = { KEY = sensitive("hidden-key") }|' site.hcl
    exits 2 plan; grep 'migrates: .*/bin/migrate. in shop:one' output

    touch $uploads/broken; exits 1 apply; grep 'migration has exited with code 1' output; not grep 'cannot use' output
    exits 2 plan --reveal; grep 'cannot use (sensitive)' output; test "$(get https://shop.test)" = two
    rm $uploads/broken; interrupt one "migrated 'one one'"; docker kill shop.runtime-migration.previous
    exits 1 apply; grep 'interrupted run has exited with code 137' output; migrated 'one one'
    interrupt one "migrated 'one one one'"; exits 2 apply; serves one; migrated 'one one one'
    runtime undo --yes; serves two; migrated 'one one one'
    cp plain.hcl site.hcl; runtime apply
fi
systemctl stop visitors; wc -l /root/answers; grep -q two /root/answers

interrupt one "! $own"
# REBOOT
test "$(get https://shop.test)" = one; runtime apply; test "$(docker ps -a --format '{{.Names}}')" = shop; status 0 converged
runtime undo --forget --yes; printf 'resource "group" "a" { name = "a" }\n' >> site.hcl; exits 2 apply
test "$(docker images --format '{{.Repository}}:{{.Tag}}' | sort | xargs)" = 'foreign:latest shop:one'
systemctl stop $ROLE; sed -i 's/"one"/"two"/' site.hcl; exits 2 apply; test "$(get https://shop.test)" = two
docker exec shop /bin/busybox rm /index.html /cgi-bin/index.cgi; status 1 'answers 404'; exits 2 plan; grep 'with 404' output
docker stop shop; status 1 'answers 502'
