// Finds the database accounts whose passwords a service's spec sets.

import type { ServiceSpec } from '../../../shared/gen/shoal/v1/objects.ts';
import { MYSQL, POSTGRES } from '../../../shared/model/service/databases.ts';
import { absolutePath } from '../../../shared/project/compose/paths.ts';
import { databaseOfView, settingOf } from '../../../shared/project/plan/database-kinds.ts';
import { startsServer } from '../../../shared/project/plan/databases.ts';
import { isJob } from '../../../shared/project/plan/service-view.ts';
import { viewOfStored } from '../../../shared/project/plan/stored-view.ts';
import type { ReadView } from '../../store/types.ts';

export type Account = Readonly<{
  user: string;
  password: string;
  server:
    | Readonly<{ kind: 'postgres'; port: string }>
    /** `hosts` are those of the root account. Any other account changes only its own password. */
    | Readonly<{ kind: 'mysql'; hosts?: readonly string[] }>;
}>;

const ROOT_HOSTS = ['localhost', '127.0.0.1', '::1', '%'];

/** Returns the accounts that the variables of the official and of Bitnami's images create. */
export function accountsOf(view: Pick<ReadView, 'get'>, spec: ServiceSpec): Account[] {
  const service = viewOfStored(spec);
  const database = databaseOfView(service);
  if ((database !== POSTGRES && database !== MYSQL) || isJob(service) || !startsServer(service))
    return [];
  const first = (...names: string[]) =>
    names.flatMap((name) => {
      const path = settingOf(service, `${name}_FILE`);
      const value = path === undefined ? settingOf(service, name) : secretAt(view, spec, path);
      return value || [];
    })[0];
  const account = (user: string | undefined, names: string[], server: Account['server']) => {
    const password = first(...names);
    return user && password ? [{ user, password, server }] : [];
  };
  if (database === POSTGRES) {
    const port = settingOf(service, '-p') ?? settingOf(service, '--port') ?? '';
    const server = { kind: 'postgres', port } as const;
    const user = first('POSTGRES_USER', 'POSTGRESQL_USERNAME') ?? 'postgres';
    return [
      ...account(user, ['POSTGRES_PASSWORD', 'POSTGRESQL_PASSWORD'], server),
      ...(user === 'postgres' ? [] : account('postgres', ['POSTGRESQL_POSTGRES_PASSWORD'], server)),
    ];
  }
  const both = (name: string) => [`MARIADB_${name}`, `MYSQL_${name}`];
  const hosts = [...new Set([...ROOT_HOSTS, first(...both('ROOT_HOST')) ?? '%'])];
  const user = first(...both('USER'));
  return [
    ...account('root', both('ROOT_PASSWORD'), { kind: 'mysql', hosts }),
    ...(user === 'root' ? [] : account(user, both('PASSWORD'), { kind: 'mysql' })),
  ];
}

/** The images read a file without its final line breaks. */
function secretAt(view: Pick<ReadView, 'get'>, { task }: ServiceSpec, path: string) {
  const reference = task?.container?.secrets.find(
    ({ file }) => absolutePath('/run/secrets', file?.name ?? '') === path,
  );
  const data = reference && view.get('secret', reference.secretId)?.spec?.data;
  return data && Buffer.from(data).toString().replace(/\n+$/, '');
}
