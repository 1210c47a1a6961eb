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
# - **When somebody leaves**, move the name from `people` to `leavers`. The account is deleted, whoever has created it, and the home passes to root.
#   If the person is still logged in, the run locks the account and fails, until you end the session with `pkill -u NAME`.
#   If you only drop the name, the keys and sudo go too, but an account from before the role is kept.

manifest {
  systems = ["debian-12", "debian-13"]
}

variable "people" {
  type = map(object({
    keys          = list(string)               # Public SSH keys.
    sudo          = optional(bool, false)      # May run everything as root.
    groups        = optional(list(string), []) # Such as "adm" or "docker".
    shell         = optional(string)           # A new account gets /bin/bash.
    comment       = optional(string)           # The full name.
    password_hash = optional(string)           # From `mkpasswd`, for the console.
  }))
  default     = {}
  description = "The people, by the name of their account."
}

variable "leavers" {
  type        = list(string)
  default     = []
  description = "Accounts to delete."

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
}

resource "user" "person" {
  for_each      = var.people
  name          = each.key
  groups        = each.value.groups
  membership    = "exact"
  shell         = each.value.shell != null || user_exists(each.key) ? each.value.shell : "/bin/bash"
  comment       = each.value.comment
  password_hash = each.value.password_hash
  meta {
    # Otherwise a person would lose the group `sudo` before the new rule is there.
    require = [file.sudo]
    removed = "delete"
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
  ensure   = "absent"
}
