## a job without `user` keeps the user that it has
mkdir -p /etc/cron.d; echo '0 1 * * * www-data /bin/report' > /etc/cron.d/report
job='name = "report"; command = "/bin/report"'
settles cron "$job; schedule = \"0 2 * * *\""; grep '^0 2 .* www-data ' /etc/cron.d/report
settles cron "$job; schedule = \"0 2 * * *\"; user = \"nobody\""; grep ' nobody ' /etc/cron.d/report
settles cron "$job; schedule = \"0 2 * * *\""; grep ' root ' /etc/cron.d/report

## a job that Ansible has written under the same name
mkdir -p /var/spool/cron/crontabs; printf '#Ansible: cleanup\n0 1 * * * /bin/clean\n' > /var/spool/cron/crontabs/root
declare cron 'name = "cleanup"; ensure = "absent"'
exits 0 apply; says 'still runs'

## a variable below the job stays there
printf '0 1 * * * root /bin/early\nPATH=/opt/only\n' > /etc/cron.d/early
settles cron 'name = "early"; command = "/bin/early"; schedule = "0 2 * * *"'
test "$(tail -n 1 /etc/cron.d/early)" = PATH=/opt/only

## cron would strip the quotes of a value
declare cron "name = \"quoted\"; command = \"/bin/true\"; schedule = \"@daily\"; environment = { A = \"'a'\" }"
exits 65 apply; says 'both ends'
