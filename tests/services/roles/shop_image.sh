# Puts three versions of a shop into a registry on this machine. Their migrations use the real client of PostgreSQL.
# The third repeats the second without its condition, and so fails.
# As the page asks, the shop finishes its open requests: no proxy can repeat an answer that has begun.
mkdir -p /root/image; cd /root/image
printf 'version: 0.1\nstorage: { filesystem: { rootdirectory: /var/lib/docker-registry } }\nhttp: { addr: ":5000" }\n' > /etc/docker/registry/config.yml
systemctl restart docker-registry
digest() { echo "sha256:$(sha256sum < "$1" | cut -c-64)"; }
push() {
    upload=$(curl -sfi --retry 20 --retry-delay 1 --retry-connrefused -X POST localhost:5000/v2/shop/blobs/uploads/ | tr -d '\r' | sed -n 's/^Location: //p')
    curl -sf -X PUT -H 'Content-Type: application/octet-stream' --data-binary "@$1" "$upload&digest=$(digest "$1")"
    echo "{\"mediaType\": \"application/vnd.oci.image.$2\", \"digest\": \"$(digest "$1")\", \"size\": $(wc -c < "$1")}"
}

client=$(echo /usr/lib/postgresql/*/bin/psql)
mkdir -p root/bin root/pages; cp /usr/bin/busybox "$client" root/bin; ldd "$client" | grep -o '/[^ ]*' | xargs cp --parents -t root
for name in sh wget httpd sleep; do ln -s busybox root/bin/$name; done

tag=0
for change in 'if not exists id int' 'if not exists price int' 'price int'; do
    tag=$((tag + 1))
    echo "version $tag" > root/pages/index.html
    install /dev/stdin root/bin/migrate << END
#!/bin/sh -e
psql -c 'create table if not exists orders (); create table if not exists steps (version int, step text, at timestamptz default now())'
psql -c 'alter table orders add column $change' -v ON_ERROR_STOP=1
psql -c "insert into steps values ($tag, 'begin')"; sleep 3; psql -c "insert into steps values ($tag, 'end')"
END
    tar -cf layer -C root .
    cat > config << END
{"architecture": "$(dpkg --print-architecture)", "os": "linux", "rootfs": {"type": "layers", "diff_ids": ["$(digest layer)"]},
 "config": {"Cmd": ["/bin/sh", "-c", "sleep 3; httpd -f -p \$PORT -h /pages & trap 'kill \$!; sleep 1; exit' TERM; wait"]}}
END
    echo "{\"schemaVersion\": 2, \"config\": $(push config config.v1+json), \"layers\": [$(push layer layer.v1.tar)]}" |
        curl -sf -X PUT -H 'Content-Type: application/vnd.oci.image.manifest.v1+json' --data-binary @- localhost:5000/v2/shop/manifests/$tag
done
