import type { BuildOptions } from './build-options.ts';

type Variables = Readonly<Record<string, string | undefined>>;

/** The variables that change how `docker` and its helpers run. Windows ignores the case of a name. */
const CLIENT_SETTING = new RegExp(
  `^(${[
    'PATH|PATHEXT|HOME|USERPROFILE|(LOCAL)?APPDATA|SYSTEMROOT|TMPDIR|TE?MP',
    'DOCKER_(HOST|CONTEXT|CONFIG|CERT_PATH|TLS|TLS_VERIFY|API_VERSION|BUILDKIT|CONTENT_TRUST)',
    'BUILDKIT_(HOST|PROGRESS)|BUILDX_(BUILDER|CONFIG)|SSH_AUTH_SOCK|SSL_CERT_(FILE|DIR)',
    'GO(DEBUG|GC|MAXPROCS|MEMLIMIT)|(LD|DYLD|XDG)_.*',
  ].join('|')})$`,
  'i',
);
const PROXY_SETTING = /^(HTTPS?|ALL|NO)_PROXY$/i;

/**
 * Returns the flags and the environment that pass build arguments to `docker build`. The values are in the environment,
 * because every user of a machine can read a command line. Only a value that would reconfigure `docker` is in a flag.
 */
export function passBuildArgs(
  args: BuildOptions['args'],
  inherited: Variables,
): Readonly<{ flags: readonly string[]; env: Variables }> {
  const given = Object.entries(args).flatMap(([name, value]) =>
    value === null ? [] : { name, value, isFlag: configuresClient(name, value) },
  );
  const hidden = given.filter(({ isFlag }) => !isFlag);
  const replaced = new Set(hidden.map(({ name }) => name.toUpperCase()));
  return {
    flags: given.flatMap(({ name, value, isFlag }) => [
      '--build-arg',
      isFlag ? `${name}=${value}` : name,
    ]),
    env: Object.fromEntries([
      ...Object.entries(inherited).filter(([name]) => !replaced.has(name.toUpperCase())),
      ...hidden.map(({ name, value }) => [name, value]),
    ]),
  };
}

/** Returns the flags and the additional variables that pass secrets to `docker build`. No flag contains a secret. */
export function passSecrets(
  secrets: BuildOptions['secrets'],
): Readonly<{ flags: readonly string[]; env: Variables }> {
  const variable = (index: number) => `SHOAL_BUILD_SECRET_${index}`;
  // The value of the flag is a CSV record.
  const field = (text: string) => (/[",]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text);
  return {
    flags: secrets.flatMap((secret, index) => {
      const source = 'file' in secret ? `src=${secret.file}` : `env=${variable(index)}`;
      return ['--secret', [`id=${secret.id}`, source].map(field).join()];
    }),
    env: Object.fromEntries(
      secrets.flatMap((secret, index) =>
        'value' in secret ? [[variable(index), secret.value]] : [],
      ),
    ),
  };
}

/** The URL of a proxy can contain a password. Such a URL is hidden, although `docker` then uses that proxy too. */
function configuresClient(name: string, value: string): boolean {
  return CLIENT_SETTING.test(name) || (PROXY_SETTING.test(name) && !value.includes('@'));
}
