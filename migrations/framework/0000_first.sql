-- Without a rowid there is no second index, whose writes would be billed too.
CREATE TABLE entry (
	space text NOT NULL,
	key text NOT NULL,
	part integer NOT NULL,
	text text NOT NULL,
	PRIMARY KEY (space, key, part)
) WITHOUT ROWID;
