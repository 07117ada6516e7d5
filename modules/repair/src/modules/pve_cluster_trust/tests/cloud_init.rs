//! Tests for lines in the shared keys that block a root key which the member itself authorises.

use super::*;

#[test]
fn cloud_init_block_is_removed_when_the_same_key_is_authorised_locally() {
    const BLOCKING_LINE: &str = "no-port-forwarding,command=\"echo 'Please login as the user \\\"debian\\\" rather than the user \
                           \\\"root\\\".';echo;sleep 10;exit 142\" ssh-ed25519 AAAAadmin admin\n";
    let shared =
        "ssh-rsa AAAAown root@pve1\nssh-rsa AAAAtwo root@pve2\ncommand=\"backup\" ssh-rsa AAAAbackup b\n";
    let break_node = |fake: &Fake| {
        fake.write("/root/.ssh/authorized_keys2", "ssh-ed25519 AAAAadmin admin\nssh-rsa AAAAother o\n");
        fake.write(
            SHARED_KEYS,
            format!("{shared}{BLOCKING_LINE}{}", BLOCKING_LINE.replace("AAAAadmin", "AAAAguest")),
        );
    };
    let line = format!(
        "{SHARED_KEYS} line 4: cloud-init blocks root login for a key that is authorised on this node"
    );
    let fake = assert_repairs(break_node, &[&line]);
    assert_eq!(
        fake.machine().read(SHARED_KEYS),
        format!("{shared}{}", BLOCKING_LINE.replace("AAAAadmin", "AAAAguest"))
    );
    // Any other forced command is left for the administrator to remove.
    fake.write("/root/.ssh/authorized_keys2", "ssh-rsa AAAAbackup b\n");
    let result = call(&fake, false);
    assert_eq!((&result["changed"], result["notes"].as_array().unwrap().len()), (&json!(false), 1));
    let note = "a key authorised for root in /root/.ssh/authorized_keys2 is restricted to the forced command in \
         /etc/pve/priv/authorized_keys line 3, which sshd reads first: remove one of the two entries";
    assert_eq!(result["notes"][0], note);
}
