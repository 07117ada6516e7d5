---
argument_specs:
  main:
    short_description: Make logins for tools that use the API of a Proxmox VE cluster
    description:
      - Makes a user, a role and a token for each tool, with M(sddc.pve.pve_access). Logins that are not named stay as they are.
      - Writes each secret and the cluster's authority to files of the controller, and shows what to paste. No secret is shown or logged.
      - A file that is missing or outdated, as on a colleague's controller, is written again without a change to the token.
    options:
      pve_access_logins:
        type: list
        elements: dict
        default:
          - name: ansible
        description: >-
          Logins, each with a C(name) and any of C(purposes) (V(read), V(storages), V(guests), V(templates),
          V(downloads), V(backups)), further C(privileges), and the C(tool) (V(ansible), V(opentofu), V(packer)).
          M(sddc.pve.pve_access) says what each purpose allows. With only a name, a new login reads and one that exists keeps its rights.
      pve_access_rotate:
        type: list
        elements: str
        default: []
        description: Logins that get a new secret, by name. The former one stops working at once. Give it with C(-e).
      pve_access_revoke:
        type: list
        elements: str
        default: []
        description: Logins that are removed with their files, by name. One that stays in O(pve_access_logins) returns in a later run.
      pve_access_directory:
        type: str
        default: ~/.config/sddc-pve
        description: Directory of the controller that gets C(CLUSTER/NAME.token) and C(CLUSTER/authority.pem).
      pve_access_vault_password:
        type: str
        default: ""
        no_log: true
        description: Password with which Ansible Vault encrypts each C(NAME.token). The lookup C(file) reads such a file like any other.
      pve_access_host:
        type: str
        description: Name or address of the API in what is shown. Default is the cluster's address, else that of the first node that answers.
      pve_audit:
        type: str
        choices: [required, best_effort]
        default: required
        description: >-
          With V(required) nothing is done on a node whose audit trail can't be written, as on a full disk. With
          V(best_effort) it is done anyway, with a warning.
