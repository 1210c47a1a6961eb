backup_password = "correct-horse"
