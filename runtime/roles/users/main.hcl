# Accounts for people, with their SSH keys and sudo, and the removal of people who have left.
#
# ```hcl
# role "users" {
#   people = {
#     ada = { keys = ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHtQ7mUzHn2W1m7X0O5Y3o4S8m0d0u8sQ2Gq1kq1b2aN ada"], sudo = true }
#   }
#   leavers = ["bob"]
# }
# ```
#
# - **Keys and groups are exact.** A person loses all other keys and groups, also those from before the role. Read the first plan.
# - A person with `sudo` needs no password for it. Accounts that the role does not name stay as they are.
# - Other files of sudo stay. If one still makes a person without `sudo` root, the run fails.
# - **When somebody leaves**, move the name from `people` to `leavers`. One run ends all access of that person, also open sessions and jobs.
#   The account and its files are kept, so that nobody else gets its id. See [People and leavers](../../jobs/people.md#somebody-leaves).
#   If you only drop the name, the keys and sudo are revoked, but no session ends. An account that the role has created is then deleted.

manifest {
  systems = ["debian-12", "debian-13", "ubuntu-24.04", "ubuntu-26.04"]
}

variable "people" {
  type = map(object({
    keys          = list(string)               # Public SSH keys.
    sudo          = optional(bool, false)      # May run everything as root.
    groups        = optional(list(string), []) # Such as "adm" or "docker".
    uid           = optional(integer)          # The same id on all servers.
    shell         = optional(string)           # A new account gets /bin/bash.
    comment       = optional(string)           # The full name.
    password_hash = optional(string)           # From `mkpasswd`, for the console.
  }))
  default     = {}
  description = "The people, by the name of their account."

  validation {
    condition     = !anytrue([for name, person in var.people : person.sudo && can(regex("^([A-Z][A-Z0-9_]*|Defaults|.*_Alias)$", name))])
    error_message = "sudo takes a name in capitals, such as `ALL`, for a list of users"
  }
  validation {
    condition     = alltrue([for text in values(var.people)[*].shell : text == null || can(regex("^/[[:alnum:]_./+-]+$", text))])
    error_message = "`shell` must be a path, such as /bin/zsh"
  }
}

variable "leavers" {
  type        = list(string)
  default     = []
  description = "Accounts to disable."

  validation {
    condition     = length(setintersection(var.leavers, keys(var.people))) == 0
    error_message = "a name cannot be in both `people` and `leavers`"
  }
}

variable "extra_config" {
  type        = string
  default     = ""
  description = "Further rules for sudo, such as `%deploy ALL=(root) NOPASSWD: /usr/bin/systemctl restart shop`."
}

resource "package" "sudo" {
  name = "sudo"
  # Accounts that the role does not name may need sudo to become root.
  meta { removed = "keep" }
}

resource "user" "person" {
  for_each      = var.people
  name          = each.key
  uid           = each.value.uid
  disabled      = false
  groups        = each.value.groups
  membership    = "exact"
  shell         = each.value.shell != null || user_exists(each.key) ? each.value.shell : "/bin/bash"
  comment       = each.value.comment
  password_hash = each.value.password_hash
  meta {
    # Otherwise a person would lose the group `sudo` before the new rule is there.
    require = [file.sudo]
    removed = "delete"
    precondition {
      condition     = each.key != "admin" || each.value.sudo ? true : facts.os.id != "ubuntu" || user_exists(each.key)
      error_message = "a new account `admin` joins Ubuntu's group `admin`, which may use sudo; choose another name, or set `sudo = true`"
    }
  }
}

resource "ssh_key" "person" {
  for_each  = var.people
  user      = user.person[each.key].name
  keys      = each.value.keys
  exclusive = true
  meta {
    removed = "delete"
    # The check is here, so that its failure keeps no key from being revoked.
    health {
      command = each.value.sudo || contains(each.value.groups, "sudo") ? ["/bin/true"] : [
        "/bin/sh", "-c", "! sudo -l -U $0 /bin/sh > /dev/null || ! echo \"$0 is still root through another rule: grep -r $0 /etc/sudoers*\"", each.key,
      ]
    }
  }
}

resource "file" "sudo" {
  path    = "/etc/sudoers.d/people"
  mode    = "0440"
  content = <<-EOT
    # Managed by runtime, in the role users. The next run replaces your changes.
    %{ for name, person in var.people ~}
    %{ if person.sudo ~}
    ${name} ALL=(ALL:ALL) NOPASSWD: ALL
    %{ endif ~}
    %{ endfor ~}
    ${var.extra_config}
  EOT
  meta {
    require = [package.sudo]
    removed = "delete"
  }
}

resource "user" "leaver" {
  for_each = toset(var.leavers)
  name     = each.key
  disabled = true
  meta { removed = "keep" }
}
