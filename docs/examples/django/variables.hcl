password = "correct-horse"
