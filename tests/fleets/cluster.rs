//! Three servers that are killed and cut off, while nodes report.

use std::sync::RwLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use runtime_fleet::block_on;
use serde_json::Value as Json;
use test_fleet::{Fleet, site, wait_until};

const NODES: usize = 3;

/// The stream keeps 100 reports of each node.
const MAX_PASSES: usize = 90;

#[test]
fn reports_outlast_kills_and_a_partition() {
    survive(3);
}

#[test]
#[ignore = "slow"]
fn reports_outlast_twenty_kills() {
    survive(20);
}

#[test]
fn idle_listener_sends_a_waiting_report() {
    let fleet = super::converged(1);
    // The first report may find the listener still busy.
    for _ in 0..2 {
        fleet.member(0).queue_report(Default::default()).unwrap();
        wait_until(|| fleet.member(0).unsent_reports() == 0);
    }
}

fn survive(kills: usize) {
    let mut fleet = super::fleet(3);
    fleet.compile(&site("one", 0, false));
    fleet.run(&format!("bundle push site.tar {} --key ops.key", fleet.releases())).expect(0, "");
    fleet.add_nodes(NODES, |_| Vec::new());
    let (fleet, is_over) = (RwLock::new(fleet), AtomicBool::new(false));
    let repair = |index: usize| {
        let motd = format!("{}/root/etc/motd", Fleet::name(index));
        let rounds = (1..MAX_PASSES).take_while(|_| !is_over.load(Ordering::SeqCst));
        let passes = rounds.map(|_| {
            let mut pass = fleet.read().unwrap().agent("run", index);
            fleet.read().unwrap().write(&motd, "drift");
            let outcome = test_fleet::Outcome::of(&mut pass, "");
            assert_eq!(fleet.read().unwrap().read(&motd), "one", "{outcome:?}");
            std::thread::sleep(Duration::from_millis(500));
        });
        1 + passes.count()
    };
    let passes = std::thread::scope(|scope| {
        let nodes = Vec::from_iter((0..NODES).map(|index| scope.spawn(move || repair(index))));
        for kill in 0..kills {
            // Every third time, two are down, so that the third can store nothing.
            let down = if kill % 3 == 2 {
                vec![kill / 3 % 3, (kill / 3 + 1) % 3]
            } else {
                vec![(kill + kill / 3) % 3]
            };
            down.iter().for_each(|index| fleet.write().unwrap().kill_server(*index));
            std::thread::sleep(Duration::from_secs(2));
            down.iter().for_each(|index| fleet.write().unwrap().start_server(*index));
            std::thread::sleep(Duration::from_secs(2));
        }
        for index in (0..3).take(kills / 3) {
            fleet.read().unwrap().isolate_server(Some(index));
            std::thread::sleep(Duration::from_secs(12));
        }
        fleet.read().unwrap().isolate_server(None);
        is_over.store(true, Ordering::SeqCst);
        Vec::from_iter(nodes.into_iter().map(|node| node.join().unwrap()))
    });
    let fleet = fleet.into_inner().unwrap();
    fleet.run_agents();
    wait_until(|| (0..NODES).all(|index| fleet.member(index).unsent_reports() == 0));
    let stored = block_on(async {
        let broker = fleet.directory().connect().await?;
        for (node, passes) in fleet.directory().nodes()?.iter().zip(&passes) {
            // The server that answers may still be catching up.
            let mut reports = Vec::new();
            while reports
                .first()
                .is_none_or(|report: &runtime_fleet::NodeReport| report.count < *passes as u64)
            {
                reports = broker.timeline(node).await?;
            }
            assert_eq!(
                Vec::from_iter(reports.iter().rev().map(|report| report.count as usize)),
                Vec::from_iter(1..=*passes)
            );
        }
        let answer =
            broker.client.request("$JS.API.STREAM.INFO.KV_rt_history", "".into()).await.unwrap();
        Ok(serde_json::from_slice::<Json>(&answer.payload).unwrap()["state"]["messages"].clone())
    });
    assert_eq!(stored.unwrap(), passes.iter().sum::<usize>(), "none is doubled");
}
