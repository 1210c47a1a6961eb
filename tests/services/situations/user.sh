## another account with the same id keeps the home
useradd -m first; useradd -o -u "$(id -u first)" -d /home/first second
settles user 'name = "first"; ensure = "absent"'
su second -c 'touch ~/file'
