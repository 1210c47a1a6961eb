variable "token" {
  default   = { a = "x" }
  sensitive = true
}

resource "file" "fact" {
  for_each = { (facts.hostname) = 1 }
}

resource "file" "in_list" {
  for_each = [for name in ["a", "b"] : "${name}-${facts.os.id}"]
}

resource "file" "secret" {
  for_each = [secret("db")]
}

resource "file" "sensitive" {
  for_each = var.token
}

resource "file" "read" {
  for_each = [file.plain.path]
}

resource "file" "twice" {
  for_each = ["a", "b", "a"]
}

resource "file" "number" {
  for_each = [1, 2]
}

resource "file" "object" {
  for_each = [{ name = "a" }]
}

resource "file" "text" {
  for_each = "a"
}

resource "file" "null" {
  for_each = null
}

resource "file" "empty_key" {
  for_each = [""]
}

resource "file" "long_key" {
  for_each = [join("", [for n in range(300) : "x"])]
}

resource "file" "many" {
  for_each = [for n in range(100001) : tostring(n)]
}

resource "file" "circle" {
  for_each = keys(file.other)
}

resource "file" "other" {
  for_each = file.circle
}

# An error in a `for_each` is reported once, and not where its resources are read.
resource "file" "plain" {
  path = file.twice["a"].path
  meta { require = [file.number] }
}
