## another name of the same interpreter has created the environment
"$(realpath /usr/bin/python3)" -m venv /srv/environment
declare pip 'path = "/srv/environment"'; exits 0 apply
declare pip 'path = "/srv/environment"; python = "/usr/bin/perl"'; exits 1 apply; says 'has created'
