---
argument_specs:
  main:
    short_description: Create the user that admits nodes over ssh, or remove it
    description:
      - Creates a user on every node whose sudo rule is one line, with one program, one argument and no wildcard. It asks a member to
        admit a node, and goes through all checks that the modules make. It is who O(sddc.pve.cluster#role:main:pve_join_ssh_user)
        names.
      - Each node gets a key of its own and the host keys of all others. sshd lets these keys in from the addresses of their
        node only, and runs the one command whatever is asked for. The user has no password, and can change neither its keys
        nor the program.
      - A node that is admitted is a member, and a member is root of the cluster. Whoever has one of the keys and one of the
        addresses can let a machine of theirs in; that is what the user is for. It can do nothing else.
      - Runs on the whole group only. Run it again after an update of this collection, and when a node is added.
    options:
      pve_admin_user:
        type: str
        default: clusteradmin
        description: Name of the user.
      pve_admin_state:
        type: str
        choices: [present, absent]
        default: present
        description: With V(absent) the user, its rule, its program and all keys are removed.
      pve_admin_keys:
        type: list
        elements: str
        default: []
        description: >-
          Further public keys that may ask, each one a line of a C(.pub) file without options, such as that of a host that
          provisions nodes. A text with several lines has several keys.
