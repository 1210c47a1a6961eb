-- From state format 8 to 9.

-- The tables stay the same. But `recorded.removal` and the header of an undo log now name their project, which older versions cannot read.
