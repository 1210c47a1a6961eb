run "serves metrics" {
  image = "../../image"

  check "metrics" {
    command  = "curl -fsS --noproxy '*' localhost:9100/metrics | grep ^node_load1"
    contains = "node_load1 "
  }
}
