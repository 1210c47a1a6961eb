user() { printf 'resource "user" "%s" {\nname = "%s"\n%s\n}\n' "$1" "$1" "$2" > /root/shop/site.hcl; }
useradd -u 1500 mallory; echo mallory:secret-word | chpasswd; useradd -s /bin/sh admin

# Holds the lock as a stopped `passwd` does: with the real id of the user, and the rights of root.
hold() {
    rm -f /root/held
    perl -e 'open L, ">>/etc/.pwd.lock"; $lock = pack "s x30", 1; fcntl L, 7, $lock or die; $< = 1500; open H, ">/root/held"; sleep' > /dev/null 2>&1 &
    eventually 'test -e /root/held'
}

user admin 'shell = "/usr/sbin/nologin"'; exits 0 shop apply
hold; exits 0 shop undo; getent passwd admin | grep ':/bin/sh$'

user mallory 'disabled = true'
hold; exits 0 shop apply; chage -l mallory | grep 'Account expires.*1970'
