# Settings for everybody who works on this project. `runtime help settings` lists them.

# undo_on_failure = true # Roll a run back if a resource or a health check fails.
# batch           = 5    # Change at most five servers at the same time.
