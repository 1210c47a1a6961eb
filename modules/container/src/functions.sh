# Functions for the scripts of the type `container`. A script sets `engine` and `name` first.
# The values of variables stay in this shell: they are in no argument of a program, and in no output.
newline='
'
carriage_return=$(printf '\r')
separator=$(printf '\001')
# Go template that prints its value as a word of the shell.
word="'{{join (split . \"'\") \"'\\\\''\"}}'"

engine() {
    if [ "$engine" = podman ]; then podman --remote "$@"; else docker "$@"; fi
}

inspect() {
    engine container inspect --format "$1" -- "${2:-$name}"
}

# Prints the id of a container, or nothing. Fails if the engine does not answer.
id_of() {
    all=$(engine ps --all --no-trunc --format '{{.Names}} {{.ID}}')
    printf '%s\n' "$all" | while read -r names id; do
        case ",$names," in *",$1,"*) echo "$id" ;; esac
    done
}

# Prints the names of the containers of podman that share a namespace of this one.
dependents() {
    id=$(id_of "$name")
    for other in $(engine ps --all --quiet); do
        inspect '{{.Name}} {{.Dependencies}}' "$other" | sed -n "s/ .*$id.*//p"
    done
}

image_id() {
    engine image inspect --format '{{.Id}}' -- "$1" 2> /dev/null
}

# Prints a call of `variable` for each variable of a container or an image.
variables() {
    engine "$1" inspect --format "{{range .Config.Env}}variable $word; {{end}}" -- "$2"
}

# Sets `value`. The dot keeps line breaks at its end.
decode() {
    value=$(printf %s "$1" | base64 -d; echo .)
    value=${value%.}
}

# Sets `joined` to all variables of a container or an image.
join_variables() {
    joined=$separator calls=$(variables "$@")
    variable() { joined=$joined$1$separator; }
    eval "$calls"
}

has_variable() {
    case $joined in *"$separator$1$separator"*) ;; *) return 1 ;; esac
}

# Prints the names of the variables that the container does not have from its image.
own_variables() {
    join_variables image "$(inspect '{{.Image}}')"
    calls=$(variables container "$name")
    variable() { has_variable "$1" || echo "own ${1%%=*}"; }
    eval "$calls"
}

borrowed_mounts() {
    for lender in $(inspect '{{range .HostConfig.VolumesFrom}}{{.}} {{end}}'); do
        inspect '{{range .Mounts}}borrowed {{.Source}}:{{println .Destination}}{{end}}' "${lender%:*}" 2> /dev/null || true
    done
}

# Adds NAME=VALUE to the environment of the next `create`. A file of variables cannot hold line breaks.
variable() {
    case $1 in
        *"$newline"* | *"$carriage_return"*) export "$1"; environment=$environment${1%%=*}$newline ;;
        *) environment=$environment$1$newline ;;
    esac
}

create() {
    printf %s "$environment" | engine create --name "$name" --env-file /dev/stdin "$@" > /dev/null
}

# Another resource may create the network at the same time.
need_network() {
    engine network inspect "$1" > /dev/null 2>&1 || engine network create "$1" > /dev/null || engine network inspect "$1" > /dev/null
}

# A container with `--rm` deletes its anonymous volumes when it stops, unless another container has them.
stop() {
    [ "$(inspect '{{.HostConfig.AutoRemove}}' "$1")" = true ] || { engine stop -- "$1" > /dev/null; return; }
    holder=$(engine create --volumes-from "$1" --entrypoint none "$(inspect '{{.Image}}' "$1")")
    engine stop -- "$1" > /dev/null
    for _ in $(seq 100); do [ -n "$(id_of "$1")" ] || break; sleep 0.1; done
    engine rm "$holder" > /dev/null
}

# Keeps all volumes.
remove() {
    [ -z "$(id_of "$1")" ] || stop "$1"
    [ -z "$(id_of "$1")" ] || engine rm --force -- "$1" > /dev/null
}

# While a new container starts, the old one has this name.
old=$name.previous

put_aside() {
    [ -z "$(id_of "$name")" ] || engine rename "$name" "$old"
}

stop_old() {
    [ -z "$(id_of "$old")" ] || stop "$old"
}

bring_back() {
    [ -n "$(id_of "$old")" ] || return 0
    remove "$name"
    engine rename "$old" "$name"
}

start() {
    [ "$(inspect '{{.State.Status}}')" != paused ] || engine unpause "$name" > /dev/null
    engine start "$name" > /dev/null
}

# The engine would run the first check only after its interval, by default 30 seconds.
is_healthy() {
    eval "set -- $(inspect "{{if .Config.Healthcheck}}{{range .Config.Healthcheck.Test}}$word {{end}}{{end}}")"
    case ${1:-NONE} in
        NONE) return 0 ;;
        CMD-SHELL) set -- /bin/sh -c "$2" ;;
        CMD) shift ;;
    esac
    [ "$engine" = docker ] && remote= || remote=--remote
    timeout 30 "$engine" $remote exec "$name" "$@" > /dev/null 2>&1
}

# Waits until the container has run for a second, and is healthy. Prints the reason if it does not within $1 seconds.
await() {
    end=$(($(date +%s) + $1)) restarts=$(inspect '{{.RestartCount}}')
    while :; do
        before=$(inspect '{{.State.Status}} {{.State.StartedAt}}'); sleep 1
        after=$(inspect '{{.State.Status}} {{.State.StartedAt}}')
        case $after in
            running*) [ "$before" != "$after" ] || ! is_healthy || return 0 ;;
            exited*) [ "$before" != "$after" ] || { echo "has exited with code $(inspect '{{.State.ExitCode}}')"; return; } ;;
        esac
        [ "$(inspect '{{.RestartCount}}')" -lt $((restarts + 5)) ] || { echo "exits and restarts again and again"; return; }
        [ "$(date +%s)" -lt $end ] || { echo "is not healthy after $1 seconds"; return; }
    done
}
