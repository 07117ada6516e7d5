---
argument_specs:
  main:
    short_description: Create or remove the user that admits nodes over SSH
    description:
      - Creates the user for O(sddc.pve.cluster#role:main:pve_join_ssh_user) on every node. Its sudo rule is a single line that allows one
        program with one argument and has no wildcard. That command makes a member admit a node, subject to the same checks as the modules.
      - Each node gets its own key and the host keys of all other nodes. sshd accepts a key only from the addresses of its node, and always
        runs the permitted command, whichever command is requested. The user has no password and cannot modify its keys or the program.
      - An admitted node becomes a member, and every member has root access to the cluster. Anyone who has one of the keys and the matching
        address can therefore add their own host to the cluster. This is by design. The user cannot do anything else.
      - Must run on the whole group. Run it again after updating this collection and after adding a node.
    options:
      pve_admin_user:
        type: str
        default: clusteradmin
        description: Name of the user.
      pve_admin_state:
        type: str
        choices: [present, absent]
        default: present
        description: V(absent) removes the user, its sudo rule, its program and all keys.
      pve_admin_keys:
        type: list
        elements: str
        default: []
        description: >-
          Additional public keys that may request an admission, such as the key of a host that provisions nodes. Each key is a line from a
          C(.pub) file, without options. In a multi-line string, each line is a separate key.
