//! Root's keys of a member that the cluster's file keeps from letting in.

use super::*;

#[test]
fn cloud_inits_refusal_goes_where_the_same_key_lets_root_in() {
    const REFUSAL: &str = "no-port-forwarding,command=\"echo 'Please login as the user \\\"debian\\\" rather than the user \
                           \\\"root\\\".';echo;sleep 10;exit 142\" ssh-ed25519 AAAAadmin admin\n";
    let shared =
        "ssh-rsa AAAAown root@pve1\nssh-rsa AAAAtwo root@pve2\ncommand=\"backup\" ssh-rsa AAAAbackup b\n";
    let spoil = |fake: &Fake| {
        fake.write("/root/.ssh/authorized_keys2", "ssh-ed25519 AAAAadmin admin\nssh-rsa AAAAother o\n");
        fake.write(SHARED_KEYS, format!("{shared}{REFUSAL}{}", REFUSAL.replace("AAAAadmin", "AAAAguest")));
    };
    let line = format!("{SHARED_KEYS} line 4: cloud-init's refusal of root for a key that lets root in here");
    let fake = repairs(spoil, &[&line]);
    assert_eq!(
        fake.machine().read(SHARED_KEYS),
        format!("{shared}{}", REFUSAL.replace("AAAAadmin", "AAAAguest"))
    );
    // Somebody's own command is theirs to remove.
    fake.write("/root/.ssh/authorized_keys2", "ssh-rsa AAAAbackup b\n");
    let result = call(&fake, false);
    assert_eq!((&result["changed"], result["notes"].as_array().unwrap().len()), (&json!(false), 1));
    let note = "a key that lets root in by /root/.ssh/authorized_keys2 only runs the command of /etc/pve/priv/authorized_keys \
                line 3, which is read first: remove one of them";
    assert_eq!(result["notes"][0], note);
}
