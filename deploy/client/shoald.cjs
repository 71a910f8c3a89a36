#!/usr/bin/env node
// npm creates the command `shoald` for every installation from the git URL, because the repository's manifest lists it.
console.error(
  'shoald: the daemon runs only on Linux. To set up a server, run "shoal cluster init USER@HOST".',
);
process.exitCode = 1;
