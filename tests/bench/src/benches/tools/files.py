from pyinfra.operations import files

files.directory("/srv/bench")
for number in range(20):
    files.put(f"files/{number}", f"/srv/bench/{number}", mode="644", create_remote_dir=False)
