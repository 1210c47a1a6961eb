-- From state format 7 to 8.

-- Digest of the claims of the resource, and of all that `attributes` follows from. Only an admission sets it.
ALTER TABLE declared ADD COLUMN digest BLOB CHECK (length(digest) = 32);

CREATE TRIGGER insert_of_claim_clears_digest AFTER INSERT ON claims
BEGIN UPDATE declared SET digest = NULL WHERE owner = NEW.owner AND resource = NEW.resource; END;

CREATE TRIGGER update_of_claim_clears_digest AFTER UPDATE ON claims
BEGIN UPDATE declared SET digest = NULL WHERE owner = OLD.owner AND resource IN (OLD.resource, NEW.resource); END;

CREATE TRIGGER delete_of_claim_clears_digest AFTER DELETE ON claims
BEGIN UPDATE declared SET digest = NULL WHERE owner = OLD.owner AND resource = OLD.resource; END;
