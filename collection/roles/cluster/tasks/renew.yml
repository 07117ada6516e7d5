---
# A claim is short, so that the next run need not wait long for a controller that has died.
- name: Renew the claim on the nodes
  sddc.pve.pve_cluster_create:
    cluster_name: "{{ cluster_name }}"
    state: claimed
    claim: "{{ __pve_claim }}"
    lifetime: "{{ __pve_claim_lifetime }}"
  register: __pve_renewed
  # Another one may have come when this was late: nothing is created then, and joins go side by side.
  failed_when: false
