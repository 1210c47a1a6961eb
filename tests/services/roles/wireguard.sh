# The kernel of this computer may lack WireGuard. `wg-quick` then uses the program.
mkdir -p /dev/net; test -e /dev/net/tun || mknod /dev/net/tun c 10 200
apt-get install -qq wireguard-go wireguard-tools
peer=$(wg genkey | tee /root/peer.key | wg pubkey)
manifest="role \"firewall\" {}
role \"wireguard\" {
  addresses = [\"10.8.0.1/24\"]
  peers     = { laptop = { public_key = \"$peer\", allowed_ips = [\"10.8.0.2/32\"] } }
}"
printf 'manifest { name = "site" }\n%s\n' "$manifest" > site.hcl; touch /etc/wireguard/wg0.conf
not runtime apply; test ! -s /etc/wireguard/wg0.conf; rm /etc/wireguard/wg0.conf
echo "$manifest" | settle
outside wireguard-go wg1; outside ip address add 10.8.0.2/24 dev wg1; outside ip link set wg1 up
server=$(wg show wg0 public-key)
reaches() {
    outside wg set wg1 peer "$server" remove
    outside wg set wg1 private-key /root/peer.key peer "$server" endpoint 10.0.0.2:51820 allowed-ips 0.0.0.0/0
    outside busybox ping -c 1 -W 3 "$1"
}
reaches 10.8.0.1

# This neighbour has no route to the tunnel, so it can only answer through NAT.
ip netns add behind; ip link add eth1 up type veth peer name eth0 netns behind; ip address add 10.1.0.1/24 dev eth1
ip -n behind address add 10.1.0.2/24 dev eth0; ip -n behind link set eth0 up; outside ip route add 10.1.0.0/24 dev wg1
change '  addresses' 'gateway = true\naddresses'
reaches 10.1.0.2
ip -n behind route add 10.8.0.0/24 via 10.1.0.1; not ip netns exec behind busybox ping -c 1 -W 1 10.8.0.2
runtime export --reveal file:/etc/wireguard/wg0.key > output; not grep -Ff /etc/wireguard/wg0.key output
sed "s|allowed_ips|preshared_key = \"$(cat /root/peer.key)\", &|" site.hcl > shared.hcl; exits 2 plan shared.hcl; not grep -Ff /root/peer.key output
change 'addresses =' "private_key = \"$(cat /etc/wireguard/wg0.key)\"\\naddresses ="
reaches 10.1.0.2

remove
not ip link show wg0; not systemctl is-enabled wireguard-wg0
