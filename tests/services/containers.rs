//! `container`, `compose`, `registry_login` and `user_service`, against Docker and podman on Debian 13.

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

pub(crate) const DOCKER: &str = "docker.io docker-cli docker-compose";
pub(super) const PODMAN: &str = "podman aardvark-dns nftables passt uidmap";

pub(super) const DELETING: &str = "manifest {\n  name = \"site\"\n  removed = \"delete\"\n}\n\
    resource \"file\" \"a\" {\n  path = \"/srv/a\"\n  content = \"a\"\n}\n\
    resource \"file\" \"b\" {\n  path = \"/srv/b\"\n  content = \"b\"\n}\n";

/// Writes `/root/image.tar`. Its web server answers `/cgi-bin/show` with two variables and a file of its volume.
pub(crate) const IMAGE: &str = r#"mkdir -p /root/image/bin /root/image/www/cgi-bin /root/image/etc; cd /root/image
    cp /bin/busybox bin; for name in sh httpd wget sleep cat false true; do ln -s busybox bin/$name; done
    echo root:x:0:0::/root:/bin/sh > etc/passwd; echo hello > www/index.html
    printf '#!/bin/sh\necho; echo "$GREETING" $TOKEN $(cat /data/note)\n' > www/cgi-bin/show
    printf '#!/bin/sh\ntrap "exit 0" TERM; httpd -f -p 80 -h /www & wait\n' > bin/serve
    chmod +x www/cgi-bin/show bin/serve; tar -cf /root/image.tar .
    import() { $1 import -c 'CMD ["serve"]' -c 'VOLUME /data' -c 'ENV PATH=/bin' /root/image.tar $2; }"#;

/// Moves the image `localhost:5000/web:1` to a registry that needs a login.
pub(super) const REGISTRY: &str = r#"htpasswd -Bbc /etc/docker/registry/users ann s3cret-word
    echo '{version: 0.1, storage: {filesystem: {rootdirectory: /var/lib/docker-registry}}, http: {addr: ":5000"},
        auth: {htpasswd: {realm: a, path: /etc/docker/registry/users}}}' > /etc/docker/registry/config.yml
    systemctl restart docker-registry; until curl -s localhost:5000; do sleep 0.1; done
    docker login -u ann -p s3cret-word localhost:5000; docker push localhost:5000/web:1
    docker rmi localhost:5000/web:1; rm -r /root/.docker"#;

/// The machine has no controller for the number of processes, and no overlay can lie on its overlay.
pub(super) const PODMAN_SETTINGS: &str = "printf '[containers]\\npids_limit = 0\\n' > /etc/containers/containers.conf
    printf '[storage]\\ndriver = \"vfs\"\\nrunroot = \"/run/containers/storage\"\\ngraphroot = \"/var/lib/containers/storage\"\\n' > /etc/containers/storage.conf";

fn undo(node: &ServiceTestMachine) {
    node.machine.shell("cd /root/site; runtime undo --yes");
}

fn container_follows_its_declaration(node: &ServiceTestMachine, engine: &str) {
    let shell = |script: &str| node.machine.shell(&script.replace("ENGINE", engine));
    shell(&format!("{IMAGE}; import ENGINE localhost/web:1"));
    let web = |greeting: &str, more: &str| {
        let environment = format!(
            r#"{{ GREETING = "{greeting}", TOKEN = sensitive("s3cret-{greeting}\n'x'"), "a.b" = "" }}"#
        );
        let attributes = format!(
            r#"name = "web"; engine = "{engine}"; image = "localhost/web:1"; ports = ["8080:80"]; networks = ["back", "front"]
            environment = {environment}; health = "wget -qO- 127.0.0.1"; volumes = ["logs:/logs", "/srv:/srv:ro"]; {more}"#
        );
        DELETING.to_owned() + &resource("container", "web", &attributes)
    };
    let (show, id) = (
        || node.neighbour("10.0.0.2:8080/cgi-bin/show"),
        || shell("ENGINE inspect -f '{{.ID}} {{.State.StartedAt}}' web"),
    );

    assert!(!node.settles(&web("one", "")).contains("s3cret"));
    shell("ENGINE exec web sh -c 'echo kept > /data/note'");
    assert_eq!(show(), "one s3cret-one 'x' kept");
    assert_eq!(shell("cat /proc/[0-9]*/cmdline | grep -ac 's3cret-on[e]' || true"), "0\n");

    let replaced = node.converges(&web("two", "")).to_string();
    assert!(replaced.contains("replaced") && !replaced.contains("s3cret"), "{replaced}");
    assert_eq!(show(), "two s3cret-two 'x' kept");
    undo(node);
    assert_eq!(show(), "one s3cret-one 'x' kept");

    // A new container that fails gives way to the old one. It has a secret, so it is kept for its log.
    node.compile(&web("three", r#"command = ["false"]; restart = "no""#));
    assert_contains(&node.site("apply").exits_with(1), "the old container is back");
    assert_eq!(
        (show().as_str(), shell("ENGINE ps -aq | wc -l").as_str()),
        ("one s3cret-one 'x' kept", "2\n")
    );

    node.compile(&web("one", r#"restart = "on-failure""#));
    let before = id();
    let _ = node.site("apply").exits_with(2);
    assert_eq!(id(), before);
    let _ = node.converges(DELETING);
    assert_eq!((show().as_str(), shell("ENGINE volume ls -q | wc -l").as_str()), ("", "2\n"));
    undo(node);
    assert_eq!(show(), "one s3cret-one 'x' kept");
    for accident in ["ENGINE stop web", "ENGINE rm -f web"] {
        shell(accident);
        let _ = node.converges(&web("one", ""));
        assert!(show().starts_with("one"), "{accident}");
    }
    undo(node);
    assert_eq!(shell("ENGINE ps -aq"), "");

    // With `--rm`, the engine deletes the anonymous volume of a container that stops.
    shell("TOKEN=by-hand ENGINE run -d --rm --name web -p 8080:80 -e TOKEN --cap-add net_admin localhost/web:1
        ENGINE exec web sh -c 'echo old > /data/note'");
    let by_hand = |token: &str| {
        let attributes = format!(
            r#"name = "web"; engine = "{engine}"; image = "localhost/web:1"; ports = ["8080:80/tcp"]
            environment = {{ TOKEN = sensitive("{token}") }}; options = ["--cap-add=NET_ADMIN"]"#
        );
        resource("container", "web", &attributes)
    };
    let before = id();
    node.compile(&(DELETING.to_owned() + &by_hand("by-hand")));
    let _ = node.site("apply").success();
    assert_eq!(id(), before);
    assert!(
        !node
            .converges(&(DELETING.to_owned() + &by_hand("by-run")))
            .to_string()
            .contains("by-hand")
    );
    assert_eq!(show(), "by-run old");

    // A mount keeps a replaced file, so the container needs a restart.
    for note in ["first", "second"] {
        let attributes = format!(
            r#"name = "web"; engine = "{engine}"; image = "localhost/web:1"; ports = ["8080:80"]
            volumes = ["/srv/note:/data/note"]; min_ready_seconds = 0"#
        );
        let file = resource("file", "note", &format!(r#"path = "/srv/note"; content = "{note}""#));
        let _ = node
            .converges(&(DELETING.to_owned() + &file + &resource("container", "web", &attributes)));
        assert_eq!(show(), note);
    }
    let _ = node.converges(&(DELETING.to_owned() + &by_hand("by-run")));
}

#[test]
fn container_of_docker_follows_its_declaration() {
    let node = ServiceTestMachine::debian_13(DOCKER);
    container_follows_its_declaration(&node, "docker");

    // A sidecar follows the replacement of its partner, and borrowed volumes are not its own.
    let shell = |script: &str| node.machine.shell(script);
    let pair = |name: &str, greeting: &str, options: &str| {
        let attributes = format!(
            r#"name = "{name}"; image = "localhost/web:1"; ports = ["80"]; environment = {{ GREETING = "{greeting}" }}"#
        );
        let side = format!(
            r#"name = "side"; image = "localhost/web:1"; command = ["sleep", "999"]; meta {{ require = [container.main] }}
            options = ["--stop-timeout=0", "--network=container:{name}", {options}]"#
        );
        "manifest { name = \"pair\" }\n".to_owned()
            + &resource("container", "main", &attributes)
            + &resource("container", "side", &side)
    };
    let _ = node.converges(&pair("main", "one", r#""--volumes-from=web""#));
    assert_eq!(shell("docker exec side cat /data/note"), "old\n");
    let _ = node.converges(&pair("main", "two", r#""--volumes-from=web""#));
    assert_eq!(shell("docker exec side wget -qO- 127.0.0.1/cgi-bin/show"), "two\n");
    shell("docker restart -t 0 main");
    let _ = node.converges(&pair("main", "two", r#""--volumes-from=web""#));
    assert_eq!(shell("docker exec side wget -qO- 127.0.0.1/cgi-bin/show"), "two\n");
    let _ = node.converges(&pair("main", "two", ""));
    node.machine.check("docker exec side true").success();
    node.machine.check("docker exec side cat /data/note").exits_with(1);

    let options = "--ip=10.9.0.7 --network-alias=alias --ulimit=nofile=999 --stop-timeout=1 --log-opt=max-size=1m";
    shell(&format!(
        "docker network create --subnet 10.9.0.0/24 own; docker run -d --name hand --network own {options} localhost/web:1"
    ));
    let options = Vec::from_iter(options.split(' '));
    node.compile(&("manifest { name = \"hand\" }
".to_owned() + &resource("container", "hand",
        &format!(
            r#"name = "hand"; image = "localhost/web:1"; networks = ["own"]; options = {options:?}"#
        ),
    )));
    assert_contains(&node.site("plan").success(), "no changes");
}

#[test]
fn container_of_podman_follows_its_declaration() {
    let node = ServiceTestMachine::debian_13(PODMAN);
    node.machine.shell(&format!("{PODMAN_SETTINGS}; systemctl start podman.socket"));
    container_follows_its_declaration(&node, "podman");
}

/// Has the example of `docs/jobs/secrets.md`: one generated password for a database and its application.
#[test]
fn container_beside_role_uses_values_of_the_node() {
    let node = ServiceTestMachine::debian_13(&format!("{DOCKER} postgresql"));
    node.machine.shell(&format!(
        "{IMAGE}; import docker web; umask 077; mkdir -p /etc/runtime/secrets; printf -- -word > /etc/runtime/secrets/word"
    ));
    let site = r#"
        manifest { name = "site" }
        role "docker" {}
        query "root" { account = "root" }

        resource "container" "app" {
          name        = "app"
          image       = "web"
          ports       = ["8080:80"]
          volumes     = ["/srv/note:/data/note:ro"]
          environment = { GREETING = "${query.root.home}${secret("word")}", TOKEN = generated_secret("shop_db") }

          min_ready_seconds = 0
        }

        resource "file" "note" {
          path    = "/srv/note"
          content = "mounted"
        }

        resource "postgres_role" "shop" {
          name     = "shop"
          password = generated_secret("shop_db")
        }
    "#;
    let mut policy = "builtins { allow = [\"*\"] }\nhealth { run = [[\"**\"]] }\n".to_owned();
    for name in ["word", "shop_db"] {
        let modules = r#"modules = ["container", "postgres_role"]"#;
        policy += &format!("secret \"{name}\" {{\nowners = [\"site\"]\n{modules}\n}}\n");
    }
    node.machine.write("/etc/runtime/policy.hcl", policy);

    for command in ["plan", "apply"] {
        let _ = node.manifest(command, site).success();
    }

    let password = node.machine.read("/etc/runtime/secrets/shop_db").trim().to_owned();
    assert_eq!(
        node.neighbour("10.0.0.2:8080/cgi-bin/show"),
        format!("/root-word {password} mounted")
    );
    node.machine.shell(&format!("PGPASSWORD={password} psql -h 127.0.0.1 -U shop -c '' postgres"));
}

/// The files of such a project are fine, and only its containers show the danger.
fn assert_undo_starts_no_unsafe_project(node: &ServiceTestMachine) {
    let site = "manifest { name = \"unsafe\" }\n".to_owned()
        + &resource("compose", "a", r#"name = "unsafe"; path = "/srv/unsafe/compose.yaml""#);
    let project = |service: &str| {
        let text = format!("services: {{ a: {{ stop_grace_period: 0s, {service} }} }}");
        node.machine.write("/srv/unsafe/compose.yaml", text);
    };
    node.machine.shell(
        "mkdir /srv/unsafe; install -d -o eve /srv/eve /srv/eve/www
        printf 'FROM web\\nLABEL com.docker.compose.project.config_files=/a' | docker build -qt labelled -",
    );

    for earlier in ["image: labelled", "image: web, volumes: ['/srv/eve/www:/a:ro']"] {
        project(earlier);
        node.machine.shell("cd /srv/unsafe; docker compose up -d");
        project("image: web");

        let applied = node.manifest("apply", &site).success();

        assert_contains(&applied, "an undo cannot bring the earlier containers back");
    }

    // Nor does a `container` join the project through the labels of its image.
    node.machine.shell(
        "l=com.docker.compose; labels=\"$l.project=unsafe $l.service=a $l.oneoff=False $l.container-number=1 $l.config-hash=x\"
        printf 'FROM web\\nLABEL %s' \"$labels\" | docker build -qt impostor -",
    );
    let impostor = r#"name = "other"; image = "impostor"; options = ["--stop-timeout=0"]"#;
    let _ = node.converges(
        &("manifest { name = \"other\" }\n".to_owned() + &resource("container", "a", impostor)),
    );
    project("image: web, labels: [changed]");
    let _ = node.manifest("apply", &site).success();

    let volumes =
        |name: &str| node.machine.shell(&format!("docker inspect -f '{{{{.Mounts}}}}' {name}"));
    assert_ne!(volumes("unsafe-a-1"), volumes("other"));
    node.machine.shell("docker rm -f other; docker compose -p unsafe down");
}

#[test]
fn compose_takes_over_project_that_somebody_has_started() {
    let node = ServiceTestMachine::debian_13(DOCKER);
    let shell = |script: &str| node.machine.shell(script);
    shell(&format!(
        "{IMAGE}; import docker web; mkdir /srv/app; cd /srv/app
        echo 'services: {{ web: {{ image: web, volumes: [/own] }}, debug: {{ image: web, profiles: [debug] }} }}' > compose.yaml
        echo 'services: {{ web: {{ ports: [\"8080:80\"] }} }}' > compose.override.yaml
        docker compose --profile debug up -d; docker exec app-web-1 sh -c 'echo kept > /data/note; echo kept > /own/note'"
    ));
    let site = |more: &str| {
        resource(
            "compose",
            "app",
            &format!(r#"name = "app"; path = "/srv/app/compose.yaml"; {more}"#),
        )
    };
    let state = || (shell("docker ps -q | wc -l"), node.neighbour("10.0.0.2:8080/cgi-bin/show"));
    node.compile(&site(""));
    let _ = node.site("apply").success();
    assert_eq!(state(), ("2\n".to_owned(), "kept".to_owned()));
    let _ = node.converges(&site(r#"ensure = "absent""#));
    undo(&node);
    assert_eq!(state(), ("2\n".to_owned(), "kept".to_owned()));
    assert_eq!(shell("docker exec app-web-1 sh -c 'cat /own/note'"), "kept\n");
    node.compile(&site(""));
    let _ = node.site("plan").success();
    shell("docker compose -p app stop");
    let _ = node.converges(&site(r#"profiles = ["debug"]"#));
    assert_eq!(state().1, "kept");
    undo(&node);
    assert_eq!(state().0, "0\n");

    // A dry run of Compose does not show that a service has too many containers.
    let pair = resource("compose", "pair", r#"name = "pair"; path = "/srv/pair/compose.yaml""#);
    node.machine.write("/srv/pair/compose.yaml", "services: { web: { image: web } }");
    shell("cd /srv/pair; docker compose up -d --scale web=2");
    assert_contains(&node.manifest("plan", &pair), "too many containers");
    shell("docker compose -p pair kill; docker compose -p pair down");

    // Whoever can change one of these files can become root.
    shell("useradd eve; cd /srv/app; mkdir more; touch .env more/env; printf -- '---\ninclude: [more/a.yaml]' >> compose.yaml
    echo 'services: { a: { image: web, env_file: env } }' > more/a.yaml");
    node.compile(&site(""));
    for path in ["", "/compose.override.yaml", "/.env", "/more/a.yaml", "/more/env"] {
        shell(&format!("chown -R root /srv/app; chown eve /srv/app{path}"));
        assert_contains(
            &node.site("apply").exits_with(1),
            &format!("another user can change `/srv/app{path}`"),
        );
    }
    shell("chown -R root /srv/app; cp /srv/app/compose.override.yaml /srv/planted; label='--label com.docker.compose'
        docker create --name impostor $label.project=app $label.oneoff=False $label.project.config_files=/srv/app/compose.yaml,/srv/planted web");
    assert_contains(&node.site("apply").exits_with(1), "is not declared");
    shell("docker rm impostor");
    assert_undo_starts_no_unsafe_project(&node);
    node.compile(&site(""));
    shell("chown -R eve /srv/app");
    shell("usermod -aG docker eve");
    let _ = node.site("plan").exits_with(2);
    assert_contains(
        &node.manifest("plan", &site("").replace("name = \"app", "name = \"new")),
        "is not declared",
    );
    node.machine.write("/srv/app/.env", "A=\"first\"second half\"\n");
    assert!(!node.site("apply").exits_with(1).to_string().contains("half"));
    shell("rm /srv/app/.env");

    node.machine.write("/srv/parts/base.yaml", "services: { base: { image: '${IMAGE:-web}' } }");
    let extends = "extends: { file: /srv/parts/base.yaml, service: base }";
    for service in [
        "volumes: ['.:/app']".to_owned(),
        "volumes: ['./.env:/a', '${DATA:-/srv/planted}:/b:ro']".to_owned(),
        format!("volumes: ['./.env:/a'], {extends}"),
        format!("volumes: ['/srv/parts:/a'], {extends}"),
    ] {
        let text = format!("services: {{ web: {{ {service} }} }}");
        node.machine.write("/srv/app/open.yaml", text);
        assert_contains(
            &node.manifest("plan", &site(r#"overrides = ["/srv/app/open.yaml"]"#)),
            "could edit the project",
        );
    }

    shell(
        "useradd -m ann; mkdir /srv/other; install -o ann /dev/null /srv/other/env; ln -s /home/ann /srv/link",
    );
    for (text, error) in [
        ("services: { web: { volumes: ['/home/ann/data:/a'] } }", "another user can replace it"),
        ("services: { web: { env_file: /srv/link/../ann/env } }", "has `..`"),
        (
            "include: [{ path: more/a.yaml, project_directory: /srv/other }]",
            "can change `/srv/other/env`",
        ),
    ] {
        node.machine.write("/srv/app/open.yaml", text);
        assert_contains(
            &node.manifest("apply", &site(r#"overrides = ["/srv/app/open.yaml"]"#)).exits_with(1),
            error,
        );
    }

    let built = |version: &str| {
        let file = |name: &str, content: &str| {
            resource(
                "file",
                name,
                &format!(r#"path = "/srv/built/{name}"; parents = true; content = "{content}""#),
            )
        };
        "manifest { name = \"built\" }\n".to_owned()
            + &file("Dockerfile", &format!(r"FROM web\nENV GREETING={version}"))
            + &file(
                "project",
                &format!(
                    "{{ services: {{ a: {{ build: ., ports: ['8081:80'], labels: [{version}], configs: [c] }} }}, configs: {{ c: {{ content: inline }} }} }}"
                ),
            )
            + &resource(
                "compose",
                "a",
                r#"name = "built"; path = "/srv/built/project"; meta { subscribe = [file.Dockerfile] }"#,
            )
    };
    let _ = (node.converges(&built("one")), node.converges(&built("two")));
    shell("docker exec built-a-1 sh -c 'echo > /www/orders.db'");
    let only_refresh = built("two").replace("GREETING=two", "GREETING=three");
    assert_contains(
        &node.manifest("plan", &only_refresh),
        "outside its volumes, such as `/www/orders.db`;",
    );
    undo(&node);
    assert_eq!(node.neighbour("10.0.0.2:8081/cgi-bin/show"), "one");

    shell("sed -i s/image/imag/ /srv/app/compose.yaml");
    node.compile(&site(""));
    assert_contains(&node.site("apply").exits_with(1), "imag");
}

#[test]
fn compose_pulls_with_login_and_follows_its_files() {
    let node = ServiceTestMachine::debian_13(&format!("{DOCKER} docker-registry apache2-utils"));
    let shell = |script: &str| node.machine.shell(script);
    shell(&format!(
        "{IMAGE}; import docker localhost:5000/web:1; {REGISTRY}; mkdir /srv/app /root/.docker; echo '{{\"psFormat\": \"kept\"}}' > /root/.docker/config.json"
    ));
    let site = |greeting: &str| {
        let services = r#"{ web = { image = "localhost:5000/web:1", ports = ["8080:80"], env_file = "web.env" }, job = { image = "localhost:5000/web:1", command = ["true"], restart = "no" } }"#;
        [
            DELETING.to_owned(),
            resource("registry_login", "a", r#"registry = "localhost:5000"; username = "ann"; password = sensitive("s3cret-word")"#),
            resource("file", "project", &format!(r#"path = "/srv/app/compose.yaml"; content = yamlencode({{ services = {services} }})"#)),
            resource("file", "variables", &format!(r#"path = "/srv/app/web.env"; content = sensitive("GREETING={greeting}\n")"#)),
            resource("compose", "app", r#"name = "app"; path = "/srv/app/compose.yaml""#),
        ]
        .concat()
    };
    let show = || node.neighbour("10.0.0.2:8080/cgi-bin/show");
    assert!(!node.settles(&site("one")).contains("s3cret"));
    assert_eq!(
        shell("cd /root/.docker; grep -q kept config.json; stat -c %a config.json"),
        "600\n"
    );
    shell("docker exec app-web-1 sh -c 'echo kept > /data/note'; systemctl stop docker-registry");
    assert_eq!(show(), "one kept");

    let names_loss = |greeting| {
        node.compile(&site(greeting));
        node.run(&["plan", "/root/site/site.wasm.tar"]).to_string().contains("outside its volumes")
    };
    assert!(!names_loss("two"));
    shell("docker exec app-web-1 sh -c 'echo > /www/orders.db'");
    assert_eq!((names_loss("one"), names_loss("two")), (false, true));
    let changed = node.settles(&site("two"));
    assert!(
        changed.contains("known after `file.variables`")
            && changed.contains("warning: a replacement loses the files that `app-web-1` has written outside its volumes, such as `/www/orders.db`;")
            && changed.contains("app-web-1 is outdated"),
        "{changed}"
    );
    assert_eq!(show(), "two kept");
    undo(&node);
    assert_eq!(show(), "one kept");
    for accident in ["docker stop app-web-1", "docker rm -f app-web-1"] {
        shell(accident);
        let _ = node.converges(&site("one"));
        assert!(show().starts_with("one"), "{accident}");
    }

    let volumes = shell("docker volume ls -q");
    node.compile(DELETING);
    let _ = node.run(&["apply", "/root/site/site.wasm.tar", "--allow-removals"]).success();
    assert_eq!(
        shell("docker ps -aq; grep -c localhost /root/.docker/config.json || docker volume ls -q"),
        format!("0\n{volumes}")
    );
    undo(&node);
    assert_eq!(
        (show().as_str(), shell("grep -c localhost /root/.docker/config.json").as_str()),
        ("one", "1\n")
    );
}

#[test]
fn quadlets_run_for_system_and_user() {
    let node = ServiceTestMachine::debian_13(PODMAN);
    // A rootless container may mount `/proc` only if a whole one exists.
    node.machine.shell(&format!(
        "{PODMAN_SETTINGS}; {IMAGE}; import podman localhost/web:1; useradd --create-home app
        mkdir -p -m 700 /run/whole/proc /run/whole/sys; mount -t proc proc /run/whole/proc; mount -t sysfs -o ro sysfs /run/whole/sys
        cp /root/image.tar /tmp; cd /tmp; runuser -u app -- podman import -c 'CMD [\"serve\"]' -c 'ENV PATH=/bin' image.tar localhost/web:1
        runuser -u app -- mkdir -p /home/app/.config/containers/systemd"
    ));
    let site = |greeting: &str| {
        let quadlet = |name: &str, directory: &str, port: u16, service_line: &str| {
            let content = format!(
                r"[Container]\nImage=localhost/web:1\nNetwork=host\nExec=httpd -f -p {port} -h /www\nEnvironment=GREETING={greeting}\nStopSignal=KILL\n[Service]\n{service_line}\nSuccessExitStatus=137\n[Quadlet]\nDefaultDependencies=false\n[Install]\nWantedBy=default.target\n"
            );
            resource(
                "file",
                name,
                &format!(
                    r#"path = "{directory}/containers/systemd/web.container"; content = "{content}""#
                ),
            )
        };
        [
            DELETING.to_owned(),
            quadlet("system", "/etc", 8080, ""),
            // A user's first podman reports its start from a child, which can end before systemd reads the report.
            quadlet("user", "/home/app/.config", 8081, "ExecStartPre=podman unshare true"),
            resource(
                "service",
                "web",
                r#"name = "web"; ensure = "running"; meta {; subscribe = [file.system]; }"#,
            ),
            resource(
                "user_service",
                "web",
                r#"name = "web"; user = "app"; meta {; subscribe = [file.user]; }"#,
            ),
        ]
        .concat()
    };
    let show = || [8080, 8081].map(|port| node.neighbour(&format!("10.0.0.2:{port}/cgi-bin/show")));
    node.settles(&site("one"));
    assert_eq!(show(), ["one", "one"]);
    assert_eq!(node.machine.shell("loginctl show-user app -P Linger"), "yes\n");
    let _ = node.converges(&site("two"));
    assert_eq!(show(), ["two", "two"]);
    undo(&node);
    assert_eq!(show(), ["one", "one"]);
    node.machine.shell("cd /run/user/$(id -u app); mv bus hidden; mv systemd/private .");
    node.compile(&resource(
        "user_service",
        "web",
        r#"name = "web"; user = "app"; ensure = "absent""#,
    ));
    assert_contains(&node.site("plan"), "does not answer");
    node.machine.shell("cd /run/user/$(id -u app); mv hidden bus; mv private systemd");
    node.machine.shell("systemctl --user -M app@ stop web");
    let _ = node.converges(&site("one"));
    node.compile(DELETING);
    let _ = node.run(&["apply", "/root/site/site.wasm.tar", "--allow-removals"]).success();
    assert_eq!(show(), ["", ""]);
    undo(&node);
    assert_eq!(show(), ["one", "one"]);
}

const WEB_IMAGE: &str = r#"
resource "package" "nginx" { name = "nginx" }
resource "user" "web" { name = "web" }
resource "key_pair" "host" { path = "/srv/key" }
resource "file" "site" {
  path     = "/etc/nginx/conf.d/site.conf"
  content  = "server {\n listen 81;\n root /srv;\n}\n"
  validate = ["/usr/sbin/nginx", "-t"]
  meta { require = [package.nginx] }
}
resource "file" "old" {
  path    = "/etc/token"
  content = "none"
}
resource "exec" "page" {
  shell  = "echo built > /srv/index.html"
  unless = ["/usr/bin/grep", "-q", "built", "/srv/index.html"]
}
resource "sysctl" "forward" {
  name   = "forward"
  values = { "net.ipv4.ip_forward" = 1 }
}
resource "service" "web" {
  name    = "nginx"
  ensure  = "running"
  enabled = true
  meta {
    subscribe = [file.site]
    health { command = ["/usr/bin/curl", "-sf", "localhost:81"] }
  }
}
resource "service" "ssh" {
  name    = "ssh"
  enabled = false
}
"#;

#[test]
fn docker_build_makes_image_that_serves_its_page() {
    let node = ServiceTestMachine::debian_13("docker.io docker-cli docker-buildx");
    let page = testkit::markdown::blocks(include_str!("../../docs/jobs/images.md"));
    let [dockerfile, build, _policy, other_root] = &page[..] else {
        panic!("the page has a block that no test runs")
    };
    node.machine.write("/root/build/site.hcl", WEB_IMAGE);
    node.machine.write("/root/build/Dockerfile", dockerfile.lines.join("\n"));
    // Layers lie on a file system of their own, so that Docker can use overlays.
    node.machine.shell(
        r#"systemctl stop docker docker.socket; rm -r /var/lib/docker/*; mount -t tmpfs tmpfs /var/lib/docker; systemctl start docker
        cd /root/build; cp -L /run/machine/bin/runtime .; busybox httpd -p 8000 -h /srv/servers; cp runtime site.hcl /mnt; echo old-secret > /etc/token
        echo 'deb [trusted=yes] http://10.0.0.2:8000 ./' > /etc/apt/sources.list.d/servers.list; rm -r /var/lib/apt/lists/*
        printf '#!/bin/sh\nexit 101\n' > /usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d
        tar -c --one-file-system --exclude='./usr/*bin/docker*' --exclude='./usr/bin/containerd*' --exclude=./var/cache/runtime --exclude=./root/build \
            --exclude='./srv/servers' -C / . | docker import - debian:13"#,
    );
    let build = build.lines.join("\n");
    let built =
        node.machine.shell(&format!("cd /root/build; {build} 2>&1; docker run -d -p 8080:81 web"));
    node.machine.write(
        "/root/site/site.hcl",
        resource("file", "a", r#"path = "/etc/motd"; content = "image""#),
    );
    node.machine.shell(&format!(
        "cd /root/site; mkdir -p /mnt/image/etc; cp /etc/os-release /mnt/image/etc; {}; grep image /mnt/image/etc/motd",
        other_root.lines.join("\n")
    ));
    assert!(built.contains("run without one"), "{built}");
    assert_eq!(node.neighbour("--retry 5 --retry-all-errors 10.0.0.2:8080"), "built");
    // The build has compiled its modules. The runs below would each do that again.
    let inside = |script: &str| {
        node.machine.run(&[
            "docker",
            "run",
            "--rm",
            "--volume=/var/cache/runtime:/code",
            "web",
            "sh",
            "-c",
            script,
        ])
    };
    let left = inside(
        "systemctl is-enabled nginx ssh; id -un web; find /tmp /run /var/tmp /var/lib /var/cache -name 'runtime*' -o -name '.runtime*' -o -name key; grep -rl old-secret /tmp /var /run",
    );
    assert_eq!(left.stdout, "enabled\ndisabled\nweb\n");

    assert_contains(
        &inside("/mnt/runtime plan /mnt/site.hcl --cache-dir /code").exits_with(1),
        "a plan runs no program without it",
    );
    let with_policy = "echo 'builtins { allow = [\"*\"] }\nhealth { run = [[\"/usr/bin/curl\", \"**\"]] }' > /root/policy.hcl; /mnt/runtime apply --build-image /mnt/site.hcl --cache-dir /code --policy /root/policy.hcl";
    assert_contains(&inside(with_policy).exits_with(1), "unconfined_queries = true");
    assert_contains(
        &inside("sed -i s/listen/wrong/ /mnt/site.hcl; /mnt/runtime apply --build-image /mnt/site.hcl --cache-dir /code")
            .exits_with(1),
        "unknown directive",
    );
    assert_contains(
        &inside("/mnt/runtime apply /mnt/site.hcl").exits_with(64),
        "pass `--build-image`",
    );

    // A container that lives on keeps its state. A rejected file is restored, and its validator prints no secret.
    let file = |name: &str, more: &str| {
        resource(
            "file",
            name,
            &format!("path = \"/srv/{name}\"; meta {{ removed = \"delete\" }}; {more}"),
        )
    };
    let secret = file("secret", r#"content = sensitive("correct-horse")"#);
    let rejected = file(
        "rejected",
        r#"content = ""; validate = ["/bin/sh", "-c", "cat /srv/secret && false", "{}"]"#,
    );
    let apply = |site: &str| {
        format!(
            "echo '{site}' > /root/site.hcl; /mnt/runtime apply /root/site.hcl --cache-dir /code"
        )
    };
    let runs = [
        apply(&(file("dropped", "content = \"\"") + &secret)) + " --state-dir /var/lib/runtime",
        apply(&secret),
        apply(&(rejected + &secret)),
    ];
    let ended =
        inside(&(runs.join("; ") + "; cd /srv; test -e secret -a ! -e dropped -a ! -e rejected"))
            .success();
    assert!(
        ended.stdout.contains("; rolled back")
            && !(ended.stdout.clone() + &ended.stderr).contains("correct-horse"),
        "{ended}"
    );
}
