import { loginKey } from '../../shared/docker/login.ts';
import { oneArgument, UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { removeLogin, storeLogin } from '../image/io/registry-logins.ts';
import { printLine, warn } from '../output/io/output.ts';
import { readCredential } from '../terminal/io/prompt.ts';

export const login = command({
  name: 'login',
  about:
    'Check the credentials for a registry, and store them on this machine for builds and deployments',
  takes: 'REGISTRY',
  flags: {
    username: { value: 'NAME', about: 'User name (required)' },
    'password-file': {
      value: 'FILE',
      about: 'Read the password or token from a file (default: a prompt, or standard input)',
    },
  },
  examples: ['shoal login registry.example.com --username ann'],
  async run({ engine, flags, rest }) {
    const serveraddress = loginKey(oneArgument(rest, 'a registry, such as docker.io'));
    const { username } = flags;
    if (!username) throw new UsageError('"login" requires --username');
    const password = await readCredential('password', flags['password-file'], '--password-file');
    await engine.post('/auth', { username, password, serveraddress });
    const file = await storeLogin(serveraddress, username, password);
    if (file !== undefined)
      warn(`the password is stored unencrypted in ${file}, because that file names no credsStore`);
    printLine(`logged in to ${rest[0]}`);
  },
});

export const logout = command({
  name: 'logout',
  about:
    "Remove a registry's credentials from this machine. Services that were deployed with these credentials keep their own copy of them",
  takes: 'REGISTRY',
  examples: ['shoal logout registry.example.com'],
  async run({ rest }) {
    const registry = oneArgument(rest, 'a registry');
    const wasStored = await removeLogin(loginKey(registry));
    printLine(`${wasStored ? 'logged out of' : 'not logged in to'} ${registry}`);
  },
});
