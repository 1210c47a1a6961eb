from pyinfra.operations import apt, files, server, systemd

apt.packages(["nginx"])
server.user("web", ensure_home=False)
files.directory("/srv/bench", user="web")
files.put("files/1", "/srv/bench/index.html", user="web", create_remote_dir=False)
site = files.put("files/0", "/etc/nginx/conf.d/bench.conf", create_remote_dir=False)
systemd.service("nginx", running=True, enabled=True)
systemd.service("nginx", reloaded=True, _if=site.did_change)
