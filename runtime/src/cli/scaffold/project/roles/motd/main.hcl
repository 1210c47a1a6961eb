# The message that users see when they log in.

variable "contact" {
  type        = string
  description = "Who answers questions about the server."
}

resource "file" "motd" {
  path    = "/etc/motd"
  content = "Welcome to ${facts.hostname}. For questions, write to ${var.contact}.\n"
}
