---
argument_specs:
  main:
    short_description: Create API tokens for tools that use the API of a Proxmox VE cluster
    description:
      - Creates a user, a role and an API token for each tool, using M(sddc.pve.pve_access). Tokens that you do not list are left unchanged.
      - Writes each token's secret and the cluster's CA certificate to files on the controller, and shows the settings to paste into each
        tool. Secrets are never shown or logged.
      - If a file is missing or outdated, for example on a colleague's controller, it is written again without changing the token.
    options:
      pve_access_logins:
        type: list
        elements: dict
        default:
          - name: ansible
        description: >-
          The API tokens to create. Each entry has a C(name) and optionally C(purposes) (V(read), V(storages), V(guests), V(templates),
          V(downloads), V(backups)), additional C(privileges), and a C(tool) (V(ansible), V(opentofu), V(packer)). See
          M(sddc.pve.pve_access) for what each purpose allows. If an entry has only a name, a new token is read-only and an existing token
          keeps its privileges.
      pve_access_rotate:
        type: list
        elements: str
        default: []
        description: Names of the tokens that get a new secret. The old secret stops working immediately. Pass this variable with C(-e).
      pve_access_revoke:
        type: list
        elements: str
        default: []
        description: >-
          Names of the tokens to remove, together with their users and files. A token that is still listed in O(pve_access_logins) is
          created again by a later run.
      pve_access_directory:
        type: str
        default: ~/.config/sddc-pve
        description: Directory on the controller in which C(CLUSTER/NAME.token) and C(CLUSTER/authority.pem) are stored.
      pve_access_vault_password:
        type: str
        default: ""
        no_log: true
        description: Ansible Vault password used to encrypt each C(NAME.token). The C(file) lookup reads an encrypted file like any other.
      pve_access_host:
        type: str
        description: >-
          Host name or address of the API in the settings that are shown. Defaults to the cluster's API address if it has one, otherwise to
          the address of the first reachable node.
      pve_audit: {declared_in: cluster}
