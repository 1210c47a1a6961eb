project() {
    resource file project "path = \"/srv/app/compose.yaml\"; parents = true
        content = \"services: { web: { image: 'app:prod', ports: ['8080:80'], labels: [$1] } }\""
    resource compose app 'name = "app"; path = "/srv/app/compose.yaml"'
}
serves() { test "$(get 10.0.0.2:8080/cgi-bin/show | xargs)" = "$1"; }
project one | write; applies 2
project two | write; applies 2

new=$(docker import -c 'CMD ["serve"]' -c 'ENV PATH=/bin GREETING=new' /root/image.tar app:prod)
applies 2; serves new

# The tag is as before the run, since other projects may use it.
undo; serves ''; test "$(docker image inspect --format '{{.Id}}' app:prod)" = "$new"
undo; serves ''
