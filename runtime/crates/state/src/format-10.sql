-- From state format 9 to 10.

-- Objects of APIs that runs have created, may have created, or have found deleted. No undo restores these rows.
CREATE TABLE api_objects (
    owner TEXT NOT NULL,
    -- JSON with the claim on the object, and the settings that say where it is.
    object TEXT NOT NULL,
    status TEXT NOT NULL CHECK (status IN ('created', 'uncertain', 'deleted')),
    deletes INTEGER NOT NULL CHECK (deletes IN (0, 1)),
    resource TEXT NOT NULL,
    -- JSON list of the settings and of the fingerprints of the secrets that the resource has had.
    login TEXT NOT NULL,
    -- Of the run that has written the row. The row outlives that run.
    sequence INTEGER NOT NULL,
    PRIMARY KEY (owner, object)
) STRICT, WITHOUT ROWID;
