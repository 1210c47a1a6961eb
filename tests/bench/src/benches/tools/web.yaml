- hosts: all
  gather_facts: false
  tasks:
    - apt: { name: nginx }
    - user: { name: web, create_home: false }
    - file: { path: /srv/bench, state: directory, owner: web }
    - copy: { src: files/1, dest: /srv/bench/index.html, owner: web }
    - copy: { src: files/0, dest: /etc/nginx/conf.d/bench.conf }
      notify: reload
    - systemd_service: { name: nginx, state: started, enabled: true }
  handlers:
    - name: reload
      systemd_service: { name: nginx, state: reloaded }
