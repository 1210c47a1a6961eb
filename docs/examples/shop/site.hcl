# A shop on a Debian 12: web server, database, cache, the application and its backups, in forty resources.
#
#   runtime plan site.hcl
#   runtime apply site.hcl
#   runtime inspect site.hcl --graph svg > shop.svg

manifest {
  name = "shop"
}

variable "domain" {
  type    = string
  default = "shop.example.org"
}

# Programs.

resource "package" "nginx" { name = "nginx" }

resource "package" "postgresql" { name = "postgresql" }

resource "package" "redis" { name = "redis-server" }

resource "package" "logrotate" { name = "logrotate" }

resource "package" "cron" { name = "cron" }

resource "package" "curl" { name = "curl" }

resource "package" "sudo" { name = "sudo" }

# Who it runs as, and who releases it.

resource "group" "shop" {
  name   = "shop"
  system = true
}

resource "group" "deploy" { name = "deploy" }

resource "user" "shop" {
  name   = "shop"
  group  = group.shop.name
  home   = "/srv/shop"
  shell  = "/usr/sbin/nologin"
  system = true
}

resource "user" "deploy" {
  name   = "deploy"
  group  = group.deploy.name
  groups = [group.shop.name]
  shell  = "/bin/bash"
}

resource "file" "sudoers" {
  path     = "/etc/sudoers.d/deploy"
  content  = "${user.deploy.name} ALL=(root) NOPASSWD: /usr/bin/systemctl restart shop\n"
  mode     = "0440"
  validate = ["/usr/sbin/visudo", "-c"]
  meta { require = [package.sudo] }
}

# The application: it writes the page of products, once a minute.

resource "file" "home" {
  path   = "/srv/shop"
  ensure = "directory"
  mode   = "0755"
}

resource "file" "releases" {
  path   = "${file.home.path}/releases"
  ensure = "directory"
  owner  = user.deploy.name
  mode   = "0755"
}

resource "file" "program" {
  path    = "${file.releases.path}/1/bin/shop"
  parents = true
  mode    = "0755"
  content = <<-SH
    #!/bin/sh
    while :; do
      psql --html --command "select name, price from product order by name" > ${file.pages.path}/index.html
      redis-cli set written "$(date)" > /dev/null
      sleep 60
    done
  SH
}

resource "file" "migration" {
  path    = "${file.releases.path}/1/product.sql"
  parents = true
  content = <<-SQL
    create table product (name text primary key, price numeric not null);
    insert into product values ('Teapot', 24.50), ('Cup', 6);
  SQL
}

resource "file" "current" {
  path   = "${file.home.path}/current"
  ensure = "symlink"
  target = "${file.releases.path}/1"
}

resource "file" "pages" {
  path   = "${file.home.path}/pages"
  ensure = "directory"
  owner  = user.shop.name
  mode   = "0755"
}

resource "file" "robots" {
  path    = "${file.pages.path}/robots.txt"
  content = "User-agent: *\nDisallow: /cart\n"
}

resource "file" "unit" {
  path    = "/etc/systemd/system/shop.service"
  content = <<-UNIT
    [Service]
    User=${user.shop.name}
    ExecStart=${file.current.path}/bin/shop
    [Install]
    WantedBy=multi-user.target
  UNIT
}

resource "service" "shop" {
  name    = "shop"
  ensure  = "running"
  enabled = true
  meta {
    require   = [exec.migrate, service.redis]
    subscribe = [file.program, file.current, file.unit]
  }
}

resource "exec" "warm_up" {
  command      = ["/usr/bin/curl", "--silent", "--output", "/dev/null", "--header", "Host: ${var.domain}", "http://127.0.0.1/"]
  refresh_only = true
  meta {
    require   = [package.curl]
    subscribe = [service.shop, service.nginx]
  }
}

# The web server. A mistake in one of its files fails in the plan, with the words of nginx.

resource "file" "site" {
  path     = "/etc/nginx/sites-available/shop"
  content  = "server {\n  listen 80;\n  server_name ${var.domain};\n  root ${file.pages.path};\n}\n"
  validate = ["/usr/sbin/nginx", "-t"]
  meta { require = [package.nginx] }
}

resource "file" "site_enabled" {
  path   = "/etc/nginx/sites-enabled/shop"
  ensure = "symlink"
  target = file.site.path
}

resource "file" "default_site" {
  path   = "/etc/nginx/sites-enabled/default"
  ensure = "absent"
  meta { require = [package.nginx] }
}

resource "file" "caching" {
  path    = "/etc/nginx/conf.d/caching.conf"
  content = "expires 1m;\n"
  meta { require = [package.nginx] }
}

resource "file" "no_version" {
  path    = "/etc/nginx/conf.d/no-version.conf"
  content = "server_tokens off;\n"
  meta { require = [package.nginx] }
}

resource "service" "nginx" {
  name    = "nginx"
  ensure  = "running"
  enabled = true
  meta { subscribe = [file.site, file.site_enabled, file.default_site, file.caching, file.no_version] }
}

# The database.

resource "file" "postgresql_config" {
  path    = "/etc/postgresql/15/main/conf.d/shop.conf"
  content = "work_mem = 16MB\n"
  meta { require = [package.postgresql] }
}

resource "service" "postgresql" {
  name    = "postgresql"
  ensure  = "running"
  enabled = true
  meta {
    subscribe = [file.postgresql_config]
    health { command = ["/usr/bin/pg_isready"] }
  }
}

resource "exec" "database_role" {
  command = ["/usr/bin/createuser", "shop"]
  user    = "postgres"
  unless  = ["/usr/bin/psql", "--command", "select 1 / count(*) from pg_roles where rolname = 'shop'"]
  sockets = ["/run/postgresql"]
  meta { require = [service.postgresql] }
}

resource "exec" "database" {
  command = ["/usr/bin/createdb", "--owner", "shop", "shop"]
  user    = "postgres"
  unless  = ["/usr/bin/psql", "--dbname", "shop", "--command", "select 1"]
  sockets = ["/run/postgresql"]
  meta { require = [exec.database_role] }
}

resource "exec" "migrate" {
  command = ["/usr/bin/psql", "--single-transaction", "--file", file.migration.path]
  user    = user.shop.name
  unless  = ["/usr/bin/psql", "--command", "select from product"]
  sockets = ["/run/postgresql"]
  meta { require = [exec.database] }
}

# The cache.

resource "file" "redis_options" {
  path    = "/etc/systemd/system/redis-server.service.d/shop.conf"
  parents = true
  content = <<-UNIT
    [Service]
    ExecStart=
    ExecStart=/usr/bin/redis-server /etc/redis/redis.conf --supervised systemd --daemonize no --maxmemory 256mb
  UNIT
  meta { require = [package.redis] }
}

resource "service" "redis" {
  name    = "redis-server"
  ensure  = "running"
  enabled = true
  meta {
    subscribe = [file.redis_options]
    health { command = ["/usr/bin/redis-cli", "ping"] }
  }
}

# Backups, each night.

resource "file" "backups" {
  path   = "/var/backups/shop"
  ensure = "directory"
  owner  = user.shop.name
  mode   = "0700"
}

resource "service" "cron" {
  name    = "cron"
  ensure  = "running"
  enabled = true
  meta { require = [package.cron] }
}

resource "file" "backup_schedule" {
  path    = "/etc/cron.d/shop-backup"
  content = "30 3 * * * ${user.shop.name} pg_dump --file ${file.backups.path}/shop.sql\n"
  meta { require = [package.cron, package.postgresql] }
}

resource "file" "backup_rotation" {
  path    = "/etc/logrotate.d/shop-backup"
  content = "${file.backups.path}/shop.sql {\n  su shop shop\n  daily\n  rotate 8\n  compress\n  missingok\n}\n"
  meta { require = [package.logrotate] }
}

resource "file" "motd" {
  path    = "/etc/motd"
  content = "This node runs ${var.domain}.\n"
}
