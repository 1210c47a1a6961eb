//! `acme_certificate`, with certbot against the ACME server Pebble on Debian 13.

use crate::services::containers::DELETING;
use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

/// Starts Pebble in the namespace of the neighbour, and writes the root of its certificates to `/root/root.pem`.
pub(crate) const PEBBLE: &str = r#"cd /root; printf '127.0.0.1 localhost\n10.0.0.2 www.test shop.test\n10.0.0.1 acme.test\n' > /etc/hosts
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=acme.test -addext subjectAltName=DNS:acme.test \
        -keyout pebble.key -out pebble.pem 2> /dev/null; cat pebble.pem >> /etc/ssl/certs/ca-certificates.crt
    cp pebble.pem /usr/local/share/ca-certificates/pebble.crt
    echo '{"pebble": {"listenAddress": ":14000", "managementListenAddress": ":15000", "httpPort": 80,
        "certificate": "/root/pebble.pem", "privateKey": "/root/pebble.key"}}' > pebble.json
    systemd-run -qu authority -p NetworkNamespacePath=/run/netns/outside -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 \
        pebble -config /root/pebble.json
    for try in $(seq 100); do curl -sfo root.pem https://acme.test:15000/roots/0 && break; sleep 0.1; done"#;

const SERVER: &str = r#"server = "https://acme.test:14000/dir""#;

fn site(names: &str) -> String {
    let packages = r#"for_each = toset(["nginx", "certbot", "python3-certbot-nginx"])"#;
    let server = r"server {\n listen 443 ssl;\n ssl_certificate ${local.live}/fullchain.pem;\n ssl_certificate_key ${local.live}/privkey.pem;\n return 200 secure;\n}\n";
    [
        DELETING,
        "locals {\n  live = \"/etc/letsencrypt/live/${acme_certificate.web.name}\"\n}\n",
        &resource("package", "web", &format!("name = each.key; {packages}")),
        &resource("acme_certificate", "web", &format!(r#"name = "www.test"; names = {names}; plugin = "nginx"; {SERVER}"#)),
        &resource("file", "site", &format!(r#"path = "/etc/nginx/conf.d/web.conf"; content = "{server}"; validate = ["/usr/sbin/nginx", "-t"]"#)),
        &resource("service", "nginx", r#"name = "nginx"; ensure = "running"; reload_on = [file.site]"#),
    ]
    .concat()
}

#[test]
fn one_apply_gives_nginx_a_public_certificate() {
    let node = ServiceTestMachine::debian_13("pebble");
    let shell = |script: &str| node.machine.shell(script);
    shell(PEBBLE);
    // nginx takes a moment to replace its workers.
    let is_valid = |name: &str| {
        node.neighbour(&format!(
            "--cacert /root/root.pem --retry 2 --retry-all-errors https://{name}"
        )) == "secure"
    };
    let served = || {
        shell(
            "sleep 0.5; openssl s_client -connect 10.0.0.2:443 < /dev/null 2> /dev/null | openssl x509 -noout -serial",
        )
    };
    let requests = || shell("journalctl --sync; journalctl -u authority | wc -l");

    node.settles(&site(r#"["www.test"]"#));
    assert!(is_valid("www.test"));
    let (first, before) = (served(), requests());
    node.compile(&site(r#"["www.test", "shop.test"]"#));
    let _ = node.site("plan").exits_with(2);
    assert_eq!(requests(), before, "a plan does not contact the authority");
    let _ = node.site("apply").exits_with(2);
    assert!(is_valid("shop.test"));
    let _ = node.run(&["undo", "--yes"]).success();
    assert_eq!(served(), first);

    node.compile(&site(r#"["www.test", "unknown.test"]"#));
    assert_contains(&node.site("apply").exits_with(1), "unknown.test");
    shell("systemctl restart nginx");
    assert_eq!(served(), first);

    shell(
        "systemctl is-enabled certbot.timer; certbot renew --force-renewal --no-random-sleep-on-renew -q",
    );
    assert!(served() != first && is_valid("www.test"), "a renewal reloads nginx");
    shell("systemctl disable --now certbot.timer; rm /etc/letsencrypt/renewal-hooks/deploy/*");
    let _ = node.converges(&site(r#"["www.test"]"#));
    shell(
        "systemctl is-active certbot.timer; test -x /etc/letsencrypt/renewal-hooks/deploy/reload-www.test",
    );

    shell("systemctl stop certbot.timer");
    let _ = node.converges(&site(r#"["www.test"]"#));
    shell("systemctl is-active certbot.timer");

    // Files from an old server stay in use until their successor exists.
    shell("cd /etc/letsencrypt; cp -rL live copy; rm -r live archive renewal; mv copy live");
    let copied = served();
    node.compile(&site(r#"["unknown.test"]"#));
    let _ = node.site("apply").exits_with(1);
    shell("nginx -t");
    let _ = node.converges(&site(r#"["www.test", "shop.test"]"#));
    assert!(served() != copied && is_valid("shop.test"));
    assert_eq!(
        shell("certbot certificates | grep 'Certificate Name'").trim(),
        "Certificate Name: www.test"
    );
    assert_contains(&node.manifest("plan", &site("null")), "would lose shop.test");
    let _ = node.run(&["undo", "--yes"]).success();
    assert_eq!(served(), copied);
}

#[test]
fn webroot_and_dns_hook_answer_challenges() {
    let node = ServiceTestMachine::debian_13("pebble certbot");
    let shell = |script: &str| node.machine.shell(script);
    shell(
        &PEBBLE.replace("pebble.json\n    for", "pebble.json -dnsserver 127.0.0.1:8053\n    for"),
    );
    shell(
        "systemd-run -qu dns -p NetworkNamespacePath=/run/netns/outside pebble-challtestsrv -defaultIPv4 10.0.0.2 -defaultIPv6 '' -http01 '' -https01 '' -tlsalpn01 ''
        mkdir /srv/www; busybox httpd -h /srv/www",
    );
    let hook = r#"#!/bin/sh
curl -sd "{\"host\": \"_acme-challenge.$CERTBOT_DOMAIN.\", \"value\": \"$CERTBOT_VALIDATION\"}" 10.0.0.1:8055/set-txt"#;
    node.machine.write("/srv/publish", hook);
    let site = DELETING.to_owned()
        + &resource(
            "acme_certificate",
            "www",
            &format!(r#"name = "www.test"; webroot = "/srv/www/"; {SERVER}"#),
        )
        + &resource(
            "acme_certificate",
            "all",
            &format!(
                r#"name = "all"; names = ["*.shop.test"]; dns_hook = "sh /srv/publish 'a, b'"; {SERVER}"#
            ),
        );
    let verified = || {
        shell(
            "cd /etc/letsencrypt/live; for name in all www.test; do openssl verify -CAfile /root/root.pem -untrusted $name/chain.pem $name/cert.pem || true; done",
        )
    };
    let policy = crate::services::container_rights::suggest_policy(&node, &site);
    let with_hook = site.replace("webroot", "options = [\"--pre-hook=id\"]\nwebroot");
    assert_contains(&node.manifest("apply", &with_hook).exits_with(4), "--pre-hook");
    assert_contains(
        &node.manifest("plan", &site.replace("/dir", "/dir#\\npre_hook = id")).exits_with(65),
        "must be one line",
    );
    shell("chown daemon /srv/www; runuser -u daemon -- ln -s /root /srv/www/.well-known");
    assert_contains(&node.manifest("plan", &site).exits_with(1), ".well-known");
    shell("rm /srv/www/.well-known");
    node.settles(&site);
    assert_eq!(verified(), "all/cert.pem: OK\nwww.test/cert.pem: OK\n");
    shell("rm -r /etc/letsencrypt/live/www.test");
    let _ = node.converges(&site);
    node.machine.write(
        "/etc/runtime/policy.hcl",
        format!("{policy}deny {{ files = [\"/etc/letsencrypt/archive/**\"] }}\n"),
    );
    assert_contains(
        &node
            .manifest(
                "apply",
                &resource("acme_certificate", "all", r#"name = "all"; ensure = "absent""#),
            )
            .exits_with(4),
        "denies",
    );
    node.machine.write("/etc/runtime/policy.hcl", policy);
    let _ = node.converges(DELETING);
    assert_eq!(
        shell("ls /etc/letsencrypt/renewal /etc/letsencrypt/archive | grep -c 'all\\|www' || true"),
        "0\n"
    );
    let _ = node.run(&["undo", "--yes"]).success();
    assert_eq!(verified(), "all/cert.pem: OK\nwww.test/cert.pem: OK\n");

    // A new request keeps a hook that somebody has set by hand.
    shell(
        "sed -i '/^authenticator/a renew_hook = touch /root/deployed' /etc/letsencrypt/renewal/www.test.conf",
    );
    let _ = node.converges(&site.replace(
        r#"name = "www.test""#,
        "name = \"www.test\"\nnames = [\"www.test\", \"b.test\"]",
    ));
    shell("test -e /root/deployed; grep 'hook = touch' /etc/letsencrypt/renewal/www.test.conf");

    // After a renewal, an undo keeps the whole certificate.
    let files = shell(
        "certbot renew --cert-name www.test --force-renewal --no-random-sleep-on-renew -q; ls -R /etc/letsencrypt/archive",
    );
    let _ = node.run(&["undo", "--yes"]).exits_with(3);
    assert_eq!(shell("ls -R /etc/letsencrypt/archive"), files);
}
