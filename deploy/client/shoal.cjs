#!/usr/bin/env node
// The `shoal` command of the client package, in place of the shell script deploy/shoal.
const { engines } = require('../package.json');

const versionOf = (text) => text.match(/\d+/g).map(Number);
const [major, minor] = versionOf(process.versions.node);
const [minMajor, minMinor] = versionOf(engines.node);
const [first, second] = process.argv.slice(2);
const command = first === 'node' ? `${first} ${second}` : first;

function fail(message) {
  console.error(`shoal: ${message}`);
  process.exitCode = 1;
}

if ((major - minMajor || minor - minMinor) < 0) {
  fail(`this is Node ${process.versions.node}: install Node ${minMajor}.${minMinor} or later`);
} else if (['node setup', 'local'].includes(command)) {
  fail(
    `"shoal ${command}" runs only on a Linux host with the server package, and this is the client. ` +
      'To set up a server, run "shoal cluster init USER@HOST".',
  );
} else {
  // Windows would otherwise prefer an ssh or docker program in the current directory to the one in PATH.
  if (process.platform === 'win32') process.env.NoDefaultCurrentDirectoryInExePath = '1';
  require('../dist/cli/main.js');
}
