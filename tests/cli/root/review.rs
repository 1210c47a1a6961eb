//! What a reviewer learns from a plan, without its manifest.

use insta::assert_snapshot;

use super::programs::{apply, compile, compiled};

const BEFORE: &str = r#"
manifest {
  name    = "site"
  removed = "delete"
}

resource "file" "keys" {
  path    = "/srv/authorized_keys"
  content = "ssh-ed25519 AAAAada ada\n"
}

resource "exec" "guarded" {
  command = ["/bin/touch", "/srv/never"]
  unless  = ["/bin/test", "-e", "/srv/keep"]
}

resource "tree" "pages" {
  path  = "/srv/pages"
  files = { a = "a\n", b = "b\n" }
  purge = true
}
"#;

const OLD_COMMAND: &str = r#"
resource "exec" "old" {
  command = ["/bin/touch", "/srv/old"]
  creates = "/srv/old"
  undo    = ["/bin/sh", "-c", "rm /srv/old"]
}
"#;

const HIDDEN_STEPS: &str = r#"
resource "exec" "triggered" {
  command      = ["/bin/sh", "-s", sensitive("hush-hush")]
  stdin        = "echo cleaning\nrm -rf $TARGET\n"
  environment  = { TARGET = "/srv" }
  directory    = "/srv"
  refresh_only = true
  meta { subscribe = [file.keys] }
}

resource "file" "copy" {
  path        = "/srv/public"
  node_source = "/srv/keep"
}

resource "exec" "waiting" {
  command      = ["/bin/rm", "-r", "/srv/pages"]
  refresh_only = true
  meta { subscribe = [file.same] }
}

resource "file" "same" {
  path = "/srv/keep"
  meta {
    health { command = ["/bin/touch", "/srv/by-check"] }
  }
}
"#;

#[test]
#[ignore = "needs root"]
fn plan_shows_each_command_that_is_new_or_due() {
    let node = compiled(&format!("{BEFORE}{OLD_COMMAND}"));
    apply(&node).success();
    assert_snapshot!(node.run(&["plan", "site.wasm.tar"]), @"
    exit 0
    --- stdout
    plan of site
    plan: no changes, 4 unchanged
    ");

    let edited = BEFORE
        .replace("AAAAada ada", "AAAAeve eve")
        .replace(r#""-e", "/srv/keep""#, r#""-e", "/srv""#)
        .replace(r#", b = "b\n""#, "");
    node.write("root/srv/keep", "kept\n");
    compile(&node, &format!("{edited}{HIDDEN_STEPS}"));
    assert_snapshot!(node.run(&["plan", "site.wasm.tar"]), @r#"
    exit 0
    --- stdout
    plan of site

      ~ file.keys will be updated: /srv/authorized_keys
          content:
            @@ -1 +1 @@
            -ssh-ed25519 AAAAada ada
            +ssh-ed25519 AAAAeve eve

      = exec.guarded is unchanged
          guard as root: /bin/test -e /srv

      ~ tree.pages will be updated: /srv/pages
          files.b = "absent" (not declared)

      ~ exec.triggered will be refreshed
          command as root in /srv: TARGET=/srv /bin/sh -s (sensitive)
          with the input:
            echo cleaning
            rm -rf $TARGET
          no undo: nothing records what `/bin/sh` changes
          refresh: planned, triggered by file.keys
          log: warning: each user of the node can see the sensitive argument with `ps`; pass it in `environment` or `stdin`

      = file.same is unchanged
          health check as root: /bin/touch /srv/by-check

      + file.copy will be created: /srv/public
          content:
            +kept
          log: the content is a copy of `/srv/keep`

      = exec.waiting is unchanged
          later command as root: /bin/rm -r /srv/pages

      - exec.old will be deleted: no longer declared
          command as root: /bin/sh -c 'rm /srv/old'
          no undo: nothing records what `/bin/sh` changes

    to review:
      deletes: /srv/pages/b
      gives access: the SSH key `eve` in /srv/authorized_keys
      ends access: the SSH key `ada` in /srv/authorized_keys
      runs: the guard of exec.guarded as root: /bin/test -e /srv
      runs: exec.triggered as root in /srv: TARGET=/srv /bin/sh -s (sensitive) ... (see its entry for the rest)
      runs: the health check of file.same as root: /bin/touch /srv/by-check
      runs: the later command of exec.waiting as root: /bin/rm -r /srv/pages
      runs: exec.old as root: /bin/sh -c 'rm /srv/old'
      no undo: exec.triggered, exec.old
      unknown: what the commands change
    plan: 1 to create, 2 to update, 1 to delete, 1 to refresh, 3 unchanged
    "#);
    assert_snapshot!(node.run(&["plan", "site.wasm.tar", "--markdown", "--only", "file.keys"]), @"
    exit 0
    --- stdout
    ### `site`: plan: 1 to update, 7 skipped

    ```diff
    to review:
      gives access: the SSH key `eve` in /srv/authorized_keys
      ends access: the SSH key `ada` in /srv/authorized_keys
    ```

    <details><summary>Details</summary>

    ```diff
      ~ file.keys will be updated: /srv/authorized_keys
          content:
            @@ -1 +1 @@
    -        ssh-ed25519 AAAAada ada
    +        ssh-ed25519 AAAAeve eve
      > exec.triggered is skipped: `--only` does not name it
          refresh: pending until the next run, triggered by file.keys
      > exec.old is skipped: a partial run deletes nothing that is no longer declared
    ```

    </details>
    ");
}

#[test]
#[ignore = "needs root"]
fn apply_repeats_no_approved_diff() {
    let node = compiled(BEFORE);
    apply(&node).success();
    compile(&node, &format!("{}{OLD_COMMAND}", BEFORE.replace("AAAAada ada", "AAAAeve eve")));

    node.run(&["plan", "site.wasm.tar", "--out", "saved"]).success();
    assert_snapshot!(node.run(&["apply", "site.wasm.tar", "--plan", "saved"]), @"
    exit 0
    --- stdout
    apply of site

      ~ file.keys updated: /srv/authorized_keys
      ~ exec.old updated

    apply: 2 updated, 2 unchanged
    ");

    let undo = node.run(&["undo", "--dry-run"]).success().to_string();
    assert_snapshot!(undo.split_once("\n\n").unwrap().1, @"
      ~ file.keys will be updated: /srv/authorized_keys
          /srv/authorized_keys:
            @@ -1 +1 @@
            -ssh-ed25519 AAAAeve eve
            +ssh-ed25519 AAAAada ada
          log: warning: `/srv/authorized_keys`: exactly its earlier keys log in again
          log: warning: the SSH key `ada` in /srv/authorized_keys is valid again

      ~ exec.old will be updated
          command as root: /bin/sh -c 'rm /srv/old'

    to review:
      gives access: the SSH key `ada` in /srv/authorized_keys
      runs: exec.old as root: /bin/sh -c 'rm /srv/old'
      unknown: what the commands change
    planned undo: 2 to update
    ");
}
