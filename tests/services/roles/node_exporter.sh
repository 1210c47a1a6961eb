printf 'role "firewall" {}\nrole "node_exporter" {}\n' | settle
curl -sf localhost:9100/metrics | grep -c '^node_load1 '; not is_open 9100

change 'exporter" {}' 'exporter" {\nfrom = ["10.0.0.1"]\nextra_config = ["--collector.processes"]\n}'
get 10.0.0.2:9100/metrics | grep -c '^node_processes_pids '
not outside curl -s --max-time 1 --interface 10.0.0.9 10.0.0.2:9100

remove
not curl -s localhost:9100
