backup_password = "correct-horse"
backup_key      = "the text of a private SSH key"
alert_url       = "https://ntfy.example.org/secret-topic"
