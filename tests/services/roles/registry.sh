# Puts the images `shop:1` and `shop:2`, which serve /pages, into a registry on this machine. Docker is not installed yet.
mkdir -p /root/image; cd /root/image
printf 'version: 0.1\nstorage: { filesystem: { rootdirectory: /var/lib/docker-registry } }\nhttp: { addr: ":5000" }\n' > /etc/docker/registry/config.yml
systemctl restart docker-registry
digest() { echo "sha256:$(sha256sum < "$1" | cut -c-64)"; }
push() {
    upload=$(curl -sfi --retry 20 --retry-delay 1 --retry-connrefused -X POST localhost:5000/v2/shop/blobs/uploads/ | tr -d '\r' | sed -n 's/^Location: //p')
    curl -sf -X PUT -H 'Content-Type: application/octet-stream' --data-binary "@$1" "$upload&digest=$(digest "$1")"
    echo "{\"mediaType\": \"application/vnd.oci.image.$2\", \"digest\": \"$(digest "$1")\", \"size\": $(wc -c < "$1")}"
}
tar -cf layer -C /usr bin/busybox
for tag in 1 2; do
cat > config << END
{"architecture": "$(dpkg --print-architecture)", "os": "linux", "rootfs": {"type": "layers", "diff_ids": ["$(digest layer)"]},
 "config": {"Env": ["VERSION=$tag"], "StopSignal": "SIGKILL", "Cmd": ["/bin/busybox", "httpd", "-f", "-h", "/pages"]}}
END
echo "{\"schemaVersion\": 2, \"config\": $(push config config.v1+json), \"layers\": [$(push layer layer.v1.tar)]}" |
    curl -sf -X PUT -H 'Content-Type: application/vnd.oci.image.manifest.v1+json' --data-binary @- localhost:5000/v2/shop/manifests/$tag
done
