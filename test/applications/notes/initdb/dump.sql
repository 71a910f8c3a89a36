-- The import outlasts the retries of the health check, and the application needs its last statement.
DO SLEEP(8);
CREATE TABLE notes (value text);
