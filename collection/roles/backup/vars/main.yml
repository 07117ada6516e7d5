---
__pve_archive_dir: "{{ [__pve_start_dir, pve_archive_dir | expanduser] | path_join | normpath }}"
