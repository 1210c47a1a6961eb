# Answers each request to the port 8099 with the status 200.
cd /etc/systemd/system
printf '[Socket]\nListenStream=127.0.0.1:8099\nAccept=yes\n[Install]\nWantedBy=sockets.target\n' > receiver.socket
printf '[Service]\nExecStart=-/bin/sh /root/answer.sh\nStandardInput=socket\n' > receiver@.service
cat > /root/answer.sh << 'END'
read -r request
printf 'HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n'
cat > /dev/null
END
systemctl enable --now receiver.socket
