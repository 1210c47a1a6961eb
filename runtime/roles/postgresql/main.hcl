# PostgreSQL, with a database and a login for each application.
#
# ```hcl
# variable "shop_password" { sensitive = true }
#
# role "postgresql" {
#   databases = { shop = { password = var.shop_password } }
#   from      = ["10.0.0.0/24"]
# }
# ```
#
# - Each database belongs to a login of the same name, which is no superuser. Without a password, the login loses any that it has,
#   and only the Unix user of that name can use it.
# - Before you change an `owner`, hand its tables over with `REASSIGN OWNED BY old TO new`.
# - Without `from`, the role opens nothing. With it, those networks can reach the databases of the role, with TLS and a password.
#   For containers on this server, use `172.16.0.0/12`.
# - A change of `extra_config`, and the first or last network in `from`, restart the server. A value from `ALTER SYSTEM` overrides `extra_config`.
# - **No database is ever deleted.** If one leaves `databases`, its login is turned off.
# - Debian 12 has version 15, Debian 13 has 17, Ubuntu 24.04 has 16, and Ubuntu 26.04 has 18. `validate` and `compile` do not know the system, so they need `version` or `--target`.
# - Several manifests can use the role on one server, each with its own databases. Give all of them the same `version`, `from` and `extra_config`.
# - For backups, see `prepare` in the role `backup`.

manifest {
  systems = ["debian-12", "debian-13", "ubuntu-24.04", "ubuntu-26.04"]
}

variable "databases" {
  type = map(object({
    password   = optional(string)           # Password of the login.
    owner      = optional(string)           # Name of the login, if it differs from that of the database.
    extensions = optional(list(string), []) # Such as "pg_trgm".
  }))
  default     = {}
  description = "The databases, by name."

  validation {
    condition     = alltrue([for text in concat(keys(var.databases), values(var.databases)[*].owner, flatten(values(var.databases)[*].extensions)) : text == null || can(regex("^[^[:cntrl:]\"';/]+$", text))])
    error_message = "the name of a database, an owner or an extension cannot have quotes, `;` or `/`"
  }
}

variable "from" {
  type        = list(string)
  default     = []
  description = "Addresses and networks that may connect, such as `10.0.0.0/24`."

  validation {
    condition     = alltrue([for text in var.from : can(regex("^[[:alnum:]_.:/-]+$", text))])
    error_message = "each entry must be one address or network"
  }
}

variable "version" {
  type        = integer
  default     = null
  description = "Major version. Without it, the role installs the version of the system. Set it for one from PostgreSQL's own repository. The role upgrades no data."
}

variable "extra_config" {
  type        = string
  default     = ""
  description = "Lines for `postgresql.conf`, such as `shared_buffers = 1GB`."
}

locals {
  version = var.version != null ? var.version : try({
    "debian-12"    = 15
    "debian-13"    = 17
    "ubuntu-24.04" = 16
    "ubuntu-26.04" = 18
  }["${facts.os.id}-${facts.os.version_id}"], 17)

  directory = "/etc/postgresql/${local.version}/main"
  owners    = { for name, database in var.databases : name => coalesce(database.owner, name) }
  networks  = [for source in var.from : source == "any" ? "all" : strcontains(source, "/") ? source : "${source}/${strcontains(source, ":") ? 128 : 32}"]
  is_open   = length(var.from) > 0
  settings  = trimspace("${local.is_open ? "listen_addresses = '*'" : ""}\n${var.extra_config}")
}

resource "package" "postgresql" {
  name = "postgresql-${local.version}"
}

# The last value of a setting counts, and a new block goes to the end of the file.
resource "block" "settings" {
  for_each = local.settings == "" ? [] : ["role"]
  path     = "${local.directory}/postgresql.conf"
  name     = "role postgresql"
  content  = "${local.settings}\n"
  validate = ["/usr/lib/postgresql/${local.version}/bin/postgres", "-C", "port", "-D", local.directory]
  meta {
    require = [package.postgresql]
    removed = "delete"
  }
}

# Each database has its own block, so that several manifests can use the role.
resource "block" "access" {
  for_each = local.is_open ? var.databases : {}
  path     = "${local.directory}/pg_hba.conf"
  name     = "role postgresql, database ${each.key}"
  content  = <<-EOT
    %{ for network in local.networks ~}
    hostssl "${each.key}" "${local.owners[each.key]}" ${network} scram-sha-256
    %{ endfor ~}
  EOT
  meta {
    require = [package.postgresql]
    removed = "delete"
  }
}

resource "firewall_rule" "postgresql" {
  for_each = local.is_open ? ["clients"] : []
  service  = "postgresql"
  port     = 5432
  from     = var.from
  meta { removed = "delete" }
}

resource "service" "postgresql" {
  name    = "postgresql"
  ensure  = "running"
  enabled = true
  meta {
    subscribe = [block.settings]
    health {
      command = ["/usr/bin/pg_isready"]
      tries   = 30
    }
  }
}

# With `reload_on`, two manifests would declare the service differently.
resource "service" "reload" {
  name       = "postgresql"
  on_refresh = "reload"
  meta {
    require   = [service.postgresql]
    subscribe = [block.access]
  }
}

resource "postgres_role" "owner" {
  for_each       = var.databases
  name           = local.owners[each.key]
  login          = true
  superuser      = local.owners[each.key] == "postgres"
  password       = each.value.password
  allow_password = nonsensitive(each.value.password != null)
  meta {
    require = [package.postgresql, service.postgresql]
    removed = "delete"
  }
}

resource "postgres_database" "database" {
  for_each   = var.databases
  name       = each.key
  owner      = local.owners[each.key]
  extensions = each.value.extensions
}
