setup      = "people; for name in one two three foreign; do ssh-keygen -qt ed25519 -N '' -C $name -f $name; done"
reset      = "rm -rf /home/*/.ssh; install -dm 700 -o ann -g ann /home/ann/.ssh; cd /home/ann/.ssh; (echo '# foreign'; cat /root/site/foreign.pub) | install -m 600 -o ann -g ann /dev/stdin authorized_keys"
read       = "for file in /home/*/.ssh/*; do ssh-keygen -lf $file | awk -v file=$file '{ print file, $3 }'; grep -EHo '^(restrict|cert-authority)' $file; attributes $file; done"
bystanders = "grep foreign /home/ann/.ssh/authorized_keys"
spoil      = ["sed -i '/one$/d' /home/*/.ssh/*"]

step "shared" {
  resource "ssh_key" "a" {
    user = "ann"
    keys = [file("one.pub"), file("two.pub")]
  }
  vary { keys = [file("one.pub"), file("two.pub"), "cert-authority ${file("one.pub")}"] }
  vary { keys = [file("one.pub"), "cert-authority ${file("two.pub")}"] }
  vary {
    keys   = [file("one.pub")]
    user   = "bob"
    path   = "/home/ann/.ssh/more"
    ensure = "absent"
  }
  vary {
    keys = ["restrict ${file("one.pub")}", file("three.pub")]
  }

  check = ["ssh-keygen -lf /home/ann/.ssh/authorized_keys | grep -w two"]
}

step "exclusive" {
  resource "ssh_key" "a" {
    user      = "bob"
    keys      = [file("one.pub")]
    exclusive = true
  }
  vary {
    keys      = [file("two.pub")]
    exclusive = false
  }
}
