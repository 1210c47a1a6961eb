- hosts: all
  gather_facts: false
  tasks:
    - file: { path: /srv/bench, state: directory }
    - copy: { src: "files/{{ item }}", dest: "/srv/bench/{{ item }}", mode: "0644" }
      loop: "{{ range(20) | list }}"
