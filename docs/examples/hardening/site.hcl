# A hardened Debian server, after the CIS benchmark. Read every part before you apply it: the firewall lets
# in only SSH and what `ports` lists, and SSH accepts only keys.

manifest {
  name    = "hardening"
  removed = "delete"
}

variable "ports" {
  type    = list(number)
  default = [22]
}

# Programs that send passwords in the clear, or that a server does not need.
resource "package" "unwanted" {
  for_each = toset(["avahi-daemon", "cups", "nis", "rsh-client", "talk", "telnet", "telnetd", "tftpd-hpa", "xinetd"])
  name     = each.key
  ensure   = "absent"
}

resource "package" "wanted" {
  for_each = toset(["cron", "nftables", "openssh-server", "rsyslog", "sudo"])
  name     = each.key
}

# --- Kernel ---------------------------------------------------------------------------------------

resource "sysctl" "network" {
  name = "60-hardening-network"
  values = merge(
    { for scope in ["all", "default"] : "net.ipv4.conf.${scope}.accept_redirects" => 0 },
    { for scope in ["all", "default"] : "net.ipv4.conf.${scope}.accept_source_route" => 0 },
    { for scope in ["all", "default"] : "net.ipv4.conf.${scope}.log_martians" => 1 },
    { for scope in ["all", "default"] : "net.ipv4.conf.${scope}.rp_filter" => 1 },
    { for scope in ["all", "default"] : "net.ipv4.conf.${scope}.secure_redirects" => 0 },
    { for scope in ["all", "default"] : "net.ipv4.conf.${scope}.send_redirects" => 0 },
    { for scope in ["all", "default"] : "net.ipv6.conf.${scope}.accept_redirects" => 0 },
    { for scope in ["all", "default"] : "net.ipv6.conf.${scope}.accept_source_route" => 0 },
    {
      "net.ipv4.icmp_echo_ignore_broadcasts"       = 1
      "net.ipv4.icmp_ignore_bogus_error_responses" = 1
      "net.ipv4.tcp_syncookies"                    = 1
    },
  )
}

resource "sysctl" "kernel" {
  # Debian's `99-protect-links.conf` sets some of these, and the last file wins.
  name = "99-zz-hardening-kernel"
  values = {
    "fs.protected_fifos"               = 2
    "fs.protected_hardlinks"           = 1
    "fs.protected_regular"             = 2
    "fs.protected_symlinks"            = 1
    "fs.suid_dumpable"                 = 0
    "kernel.dmesg_restrict"            = 1
    "kernel.kptr_restrict"             = 2
    "kernel.randomize_va_space"        = 2
    "kernel.unprivileged_bpf_disabled" = 1
    "kernel.yama.ptrace_scope"         = 1
  }
}

resource "file" "modules" {
  path    = "/etc/modprobe.d/hardening.conf"
  parents = true
  content = join("", [for name in ["cramfs", "dccp", "freevxfs", "hfs", "hfsplus", "jffs2", "rds", "sctp", "tipc"] : "install ${name} /bin/false\n"])
}

resource "file" "core_dumps" {
  path    = "/etc/security/limits.d/core.conf"
  content = "* hard core 0\n"
}

# Only from the next boot, because the directory has files now.
resource "mount" "temporary" {
  path    = "/tmp"
  device  = "tmpfs"
  fstype  = "tmpfs"
  options = ["mode=1777", "nosuid", "nodev", "noexec"]
  live    = false
}

# --- Network --------------------------------------------------------------------------------------

# With `--on`, the node rolls a change of the firewall back unless a new login works.
resource "firewall" "filter" {
  name  = "filter"
  rules = <<-EOT
    chain input {
      type filter hook input priority filter; policy drop;
      ct state established,related accept
      ct state invalid drop
      iifname "lo" accept
      meta l4proto { icmp, ipv6-icmp } accept
      tcp dport { ${join(", ", var.ports)} } accept
    }

    chain forward {
      type filter hook forward priority filter; policy drop;
    }
  EOT
}

# --- Logins ---------------------------------------------------------------------------------------

resource "setting" "ssh" {
  path = "/etc/ssh/sshd_config"
  values = {
    AllowAgentForwarding   = "no"
    AllowTcpForwarding     = "no"
    Banner                 = "/etc/issue.net"
    ClientAliveCountMax    = 3
    ClientAliveInterval    = 60
    LogLevel               = "VERBOSE"
    LoginGraceTime         = 60
    MaxAuthTries           = 4
    MaxSessions            = 10
    PasswordAuthentication = "no"
    PermitEmptyPasswords   = "no"
    PermitRootLogin        = "prohibit-password"
    X11Forwarding          = "no"
  }
  validate = ["/usr/sbin/sshd", "-t", "-f", "{}"]
  meta {
    require = [package.wanted["openssh-server"]]
  }
}

resource "service" "ssh" {
  name    = "ssh"
  ensure  = "running"
  enabled = true
  meta {
    subscribe = [setting.ssh]
  }
}

resource "file" "banner" {
  for_each = toset(["/etc/issue", "/etc/issue.net"])
  path     = each.key
  content  = "Only authorised users may log in. All activity is recorded.\n"
}

resource "setting" "passwords" {
  path   = "/etc/login.defs"
  format = "space"
  values = {
    ENCRYPT_METHOD = "YESCRYPT"
    LOG_OK_LOGINS  = "yes"
    PASS_MAX_DAYS  = 365
    PASS_MIN_DAYS  = 1
    PASS_WARN_AGE  = 7
    UMASK          = "027"
  }
}

resource "line" "su" {
  path  = "/etc/pam.d/su"
  line  = "auth required pam_wheel.so"
  after = "auth       sufficient pam_rootok.so"
}

resource "file" "sudo" {
  path     = "/etc/sudoers.d/hardening"
  mode     = "0440"
  content  = "Defaults use_pty\nDefaults logfile=\"/var/log/sudo.log\"\n"
  validate = ["/usr/sbin/visudo", "-cf", "{}"]
  meta {
    require = [package.wanted["sudo"]]
  }
}

resource "file" "timeout" {
  path    = "/etc/profile.d/timeout.sh"
  content = "TMOUT=900\nreadonly TMOUT\nexport TMOUT\n"
}

# --- Permissions ----------------------------------------------------------------------------------

resource "file" "accounts" {
  for_each = {
    "/etc/group"   = "0644"
    "/etc/gshadow" = "0640"
    "/etc/passwd"  = "0644"
    "/etc/shadow"  = "0640"
  }
  path  = each.key
  mode  = each.value
  owner = "root"
}

resource "file" "jobs" {
  for_each = toset(["/etc/cron.d", "/etc/cron.daily", "/etc/cron.hourly", "/etc/cron.monthly", "/etc/cron.weekly", "/root"])
  path     = each.key
  ensure   = "directory"
  mode     = "0700"
  meta {
    require = [package.wanted["cron"]]
  }
}

# Only root may have jobs.
resource "file" "cron_users" {
  for_each = toset(["/etc/at.allow", "/etc/cron.allow"])
  path     = each.key
  content  = "root\n"
  mode     = "0640"
}

# --- Logs -----------------------------------------------------------------------------------------

resource "setting" "journal" {
  path   = "/etc/systemd/journald.conf"
  format = "ini"
  values = { Journal = { Compress = "yes", Storage = "persistent" } }
}

resource "service" "journal" {
  name   = "systemd-journald"
  ensure = "running"
  meta {
    subscribe = [setting.journal]
  }
}

resource "service" "log" {
  name    = "rsyslog"
  ensure  = "running"
  enabled = true
  meta {
    require = [package.wanted["rsyslog"]]
  }
}
