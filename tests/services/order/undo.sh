# The first run names the wrong service, and the second run restarts the right one.
echo old > /srv/value
systemd-run --unit app sh -c 'cp /srv/value /run/value; exec sleep infinity'
eventually 'grep -x old /run/value'
app() {
    resource file value 'path = "/srv/value"; content = "new\n"'
    resource service app "name = \"$1\"; ensure = \"running\"; meta { subscribe = [file.value] }"
}
app ap | write keep; applies 1
app app | write keep; applies 2; eventually 'grep -x new /run/value'
undo; undo; eventually 'grep -x old /run/value'

# A package follows its repository to another suite.
for version in 1 2; do
    mkdir -p /root/tool/DEBIAN /root/tool/opt /srv/apt/v$version; echo $version > /root/tool/opt/tool
    printf 'Package: tool\nVersion: %s\nArchitecture: all\nMaintainer: a\nDescription: a\n' $version > /root/tool/DEBIAN/control
    dpkg-deb -b /root/tool /srv/apt/v$version/tool.deb
    (
        cd /srv/apt
        { cat /root/tool/DEBIAN/control; echo "Filename: v$version/tool.deb"; stat -c 'Size: %s' v$version/tool.deb
          echo "SHA256: $(sha256sum < v$version/tool.deb | cut -c-64)"; } > v$version/Packages
    )
done
systemd-run busybox httpd -f -p 8000 -h /srv/apt
suite() {
    resource file source "path = \"/etc/apt/sources.list.d/tool.list\"; content = \"deb [trusted=yes] http://127.0.0.1:8000 $1/\\n\""
    resource package tool 'name = "tool"; ensure = "latest"; meta { require = [file.source] }'
}
suite v1 | write keep; applies 2
suite v2 | write keep; applies 2; grep -x 2 /opt/tool
undo --packages; grep -x 1 /opt/tool

# The unit of a user needs that user's service manager.
apt-get install -qq dbus-user-session
{
    resource user web 'name = "web"'
    resource file unit 'path = "/home/web/.config/systemd/user/web.service"; owner = user.web.name; parents = true
        content = "[Service]\nExecStart=busybox httpd -f -p 8001 -h /opt\n[Install]\nWantedBy=default.target\n"'
    resource user_service web 'name = "web"; user = user.web.name; meta { subscribe = [file.unit] }'
} | write
applies 2
write < /dev/null; applies 2; not is_open 8001
undo; test "$(get 10.0.0.2:8001/tool)" = 1
