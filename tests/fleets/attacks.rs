//! A thief with the keys of a node, and a hostile broker.

use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use async_nats::HeaderMap;
use futures_util::StreamExt as _;
use runtime_distribution::unix_time;
use runtime_fleet::{FleetView, Gate, NodeState, SealedSecret, block_on};
use runtime_signing::{SecretKey, SignedDocument as _};
use serde_json::{Value as Json, json};
use test_fleet::{Fleet, Outcome, site};

use super::{PUBLISH, as_broker, converged, put_secret, stored};

/// Returns a fleet without listeners, whose rollout has halted before any node.
fn halted() -> Fleet {
    let mut fleet = converged(2);
    fleet.listeners.fill_with(|| None);
    fleet.compile(&site("two", 0, false));
    fleet.run(&format!("{PUBLISH} --timeout 1s")).expect(1, "");
    fleet
}

#[test]
fn stolen_key_changes_and_reads_nothing_of_others() {
    let fleet = halted();
    put_secret(&fleet, "a");
    let (thief, victim) = (fleet.member(1), fleet.member(0));
    let (own, other) = (thief.id().as_str(), victim.id().as_str());
    let state = || {
        let of_stream = |name| {
            serde_json::from_str::<Json>(&as_broker(
                &fleet,
                &format!("$JS.API.STREAM.INFO.{name}"),
                "",
            ))
            .unwrap()["state"]["last_seq"]
                .clone()
        };
        let report = stored(&fleet, "rt_reports", other);
        (["KV_rt_rollout", "KV_rt_secrets"].map(of_stream), report)
    };
    let before = state();
    let forged = thief
        .sign_report(999, NodeState { failures: vec!["forged".into()], ..NodeState::default() });
    let targets = [
        "$KV.rt_rollout.gate".to_owned(),
        "$KV.rt_rollout.hold".to_owned(),
        format!("$KV.rt_secrets.{other}"),
        format!("$KV.rt_secrets.{own}"),
        format!("$KV.rt_reports.{other}"),
        format!("rt.get.secrets.{other}"),
        format!("$JS.API.DIRECT.GET.KV_rt_secrets.$KV.rt_secrets.{other}"),
        "$JS.API.STREAM.PURGE.KV_rt_reports".to_owned(),
        "$JS.API.STREAM.DELETE.KV_rt_rollout".to_owned(),
    ];
    let heard = block_on(async {
        let client = thief.connect().await?.client;
        let mut subscriptions = Vec::new();
        let inbox = client.new_inbox();
        for subject in [
            ">",
            "$KV.rt_secrets.*",
            &targets[2],
            "$KV.rt_reports.*",
            "_INBOX.>",
            &format!("_INBOX_{other}.>"),
            &inbox,
        ] {
            subscriptions.push(client.subscribe(subject.to_owned()).await.unwrap());
        }
        let header = |name: &str, value: &str| {
            HeaderMap::from_iter([(name.parse().unwrap(), value.parse().unwrap())])
        };
        for target in targets.clone() {
            client.publish_with_reply(target.clone(), inbox.clone(), "".into()).await.unwrap();
            client.publish(target.clone(), forged.clone().into()).await.unwrap();
            for allowed in [
                "rt.get.rollout.gate".to_owned(),
                format!("rt.get.secrets.{own}"),
                format!("$KV.rt_reports.{own}"),
            ] {
                client
                    .publish_with_reply(allowed.clone(), target.clone(), "".into())
                    .await
                    .unwrap();
                for headers in [header("Nats-Trace-Dest", &target), header("Nats-Rollup", "all")] {
                    client.publish_with_headers(allowed.clone(), headers, "".into()).await.unwrap();
                }
            }
        }
        let query = json!({ "last_by_subj": targets[2] }).to_string();
        client
            .publish_with_reply(format!("rt.get.secrets.{own}"), inbox.clone(), query.into())
            .await
            .unwrap();
        put_secret(&fleet, "b");
        victim.fetch_secrets(&victim.connect().await?).await?;
        assert!(
            !thief.fetch_secrets(&thief.connect().await?).await?.is_empty(),
            "what is allowed works"
        );
        let heard = futures_util::stream::select_all(subscriptions)
            .take_until(tokio::time::sleep(Duration::from_secs(2)));
        Ok(heard
            .filter(|message| std::future::ready(!message.payload.is_empty()))
            .collect::<Vec<_>>()
            .await)
    });
    assert!(heard.as_ref().unwrap().is_empty(), "{heard:?}");
    let (after, mut expected) = (state(), before);
    expected.0[1] = (expected.0[1].as_u64().unwrap() + 2).into();
    assert_eq!(after, expected);

    // Headers that the server sets on its answers do not pass for those.
    block_on(async {
        let mut view =
            FleetView::load(fleet.directory(), &fleet.directory().connect().await?).await?;
        let mut headers = HeaderMap::new();
        headers.insert("Nats-Sequence", "9999999999");
        headers.insert("Nats-Subject", targets[4].as_str());
        thief
            .connect()
            .await?
            .client
            .request_with_headers(format!("$KV.rt_reports.{own}"), headers, "x".into())
            .await
            .unwrap();
        let (broker, failed) = (
            fleet.directory().connect().await?,
            NodeState { failures: vec!["real".into()], ..NodeState::default() },
        );
        view.refresh(&broker).await?;
        broker.store_report(victim.id(), &victim.sign_report(9, failed)).await?;
        view.refresh(&broker).await?;
        assert_eq!(view.search("real").len(), 1);
        Ok(())
    })
    .unwrap();

    // Not even the broker can report for another node.
    as_broker(&fleet, &format!("$KV.rt_reports.{other}"), std::str::from_utf8(&forged).unwrap());
    let view = block_on(async {
        FleetView::load(fleet.directory(), &fleet.directory().connect().await?).await
    })
    .unwrap();
    assert!(view.search("forged").is_empty());
}

#[test]
fn withheld_secret_shows_in_the_status() {
    let mut fleet = converged(1);
    fleet.listeners.fill_with(|| None);
    let id = fleet.member(0).id().as_str().to_owned();
    put_secret(&fleet, "old");
    fleet.run_agent(0).expect(0, "");
    for change in ["put", "remove"] {
        let old = stored(&fleet, "rt_secrets", &id);
        let command = format!("fleet secret {change} token --to all --key ops.key");
        Outcome::of(&mut fleet.command(&command), "new").expect(0, "");
        let new = stored(&fleet, "rt_secrets", &id);
        for (offered, code, text) in [
            (old, 3, "warning: has not taken the last change of the secret `token`"),
            (new, 0, "1 ok"),
        ] {
            as_broker(&fleet, &format!("$KV.rt_secrets.{id}"), &offered);
            fleet.run_agent(0).expect(0, "");
            fleet.run("fleet status").expect(code, text);
        }
    }
}

#[test]
fn hostile_broker_only_delays() {
    let fleet = halted();
    fleet.run("key new thief").expect(0, "");
    let [ops, thief] =
        ["ops.key", "thief.key"].map(|name| SecretKey::parse(&fleet.read(name), || None).unwrap());
    let [other, own] = [0, 1].map(|index| fleet.member(index).id().as_str().to_owned());
    put_secret(&fleet, "old");
    let old = stored(&fleet, "rt_secrets", &own);
    put_secret(&fleet, "new");
    let new = stored(&fleet, "rt_secrets", &own);
    fleet.run_agent(1).expect(0, "");
    let signed = serde_json::from_str::<Json>(&new).unwrap()["token"].as_str().unwrap().to_owned();
    let stolen = SealedSecret {
        signer: thief.public_key(),
        number: i64::MAX,
        ..SealedSecret::verified(signed.as_bytes()).unwrap()
    };
    for (value, reason) in [
        (old.clone(), "is older than"),
        (stored(&fleet, "rt_secrets", &other), "for another node or name"),
        (new.replacen("token", "other", 1), "for another node or name"),
        (new.replace(r#"number\":1"#, r#"number\":2"#), "is forged"),
        (json!({ "token": stolen.sign(&thief) }).to_string(), "which the node does not trust"),
        (json!({ "../a": signed }).to_string(), "no valid list"),
    ] {
        as_broker(&fleet, &format!("$KV.rt_secrets.{own}"), &value);
        fleet.write("n001/root/etc/motd", "drift");
        fleet.run_agent(1).expect(4, reason);
        assert_eq!(
            [fleet.read("n001/secrets/token"), fleet.read("n001/root/etc/motd")],
            ["new", "one"]
        );
    }
    // A key that comes and goes does not bring an older value back.
    let policy = fleet.read("n001/policy.hcl");
    fleet.write(
        "n001/policy.hcl",
        &format!(
            "{policy}signer \"b\" {{\n key = \"{}\"\n may = [\"secrets\"]\n}}\n",
            thief.public_key()
        ),
    );
    as_broker(
        &fleet,
        &format!("$KV.rt_secrets.{own}"),
        &json!({ "token": stolen.sign(&thief) }).to_string(),
    );
    fleet.run_agent(1).expect(0, "");
    fleet.write("n001/policy.hcl", &policy);
    as_broker(&fleet, &format!("$KV.rt_secrets.{own}"), &old);
    fleet.run_agent(1).expect(4, "is older than");
    put_secret(&fleet, "new");
    std::fs::set_permissions(
        fleet.path("n001/secrets/token"),
        std::fs::Permissions::from_mode(0o644),
    )
    .unwrap();
    fleet.run_agent(1).expect(0, "");
    assert_eq!(
        fleet.path("n001/secrets/token").metadata().unwrap().permissions().mode() & 0o777,
        0o600
    );
    as_broker(&fleet, &format!("$KV.rt_secrets.{own}"), "{}");

    let closed = stored(&fleet, "rt_rollout", "gate");
    let open =
        Gate { threshold: 1 << 32, halted: None, ..Gate::verified(closed.as_bytes()).unwrap() };
    let earlier = runtime_distribution::ReleaseId { pushed_at: 1, ..open.release };
    for (gate, motd) in [
        (closed.replace(r#""threshold":0"#, r#""threshold":4294967296"#), "one"),
        (Gate { halted: Some(String::new()), ..open.clone() }.sign(&ops), "one"),
        (Gate { signer: thief.public_key(), ..open.clone() }.sign(&thief), "one"),
        (Gate { expires: unix_time() - 1, ..open.clone() }.sign(&ops), "one"),
        (Gate { release: earlier, ..open.clone() }.sign(&ops), "one"),
        (Gate { channel: "testing".into(), ..open.clone() }.sign(&ops), "one"),
        (open.sign(&ops), "two"),
    ] {
        as_broker(&fleet, "$KV.rt_rollout.gate", &gate);
        if gate.contains(&thief.public_key().to_string()) {
            fleet.run("fleet resume --key ops.key").expect(64, "no rollout is open");
        }
        let outcome = fleet.run_agent(1);
        assert_eq!(
            [fleet.read("n001/root/etc/motd"), fleet.read("n001/secrets/token")],
            [motd, "new"],
            "{gate}{outcome:?}"
        );
    }
}
