// The commands that change a password inside a database's container. They need only `sh` and the database's own client.

import type { TaskCommand } from '../../../shared/model/container/task-command.ts';
import type { Account } from './accounts.ts';

/** The exit code of a script whose server does not accept connections yet. */
export const NOT_READY = 75;

/** `\password` sends a hash, so the server's log cannot get the password. A standby gets the change from its primary. */
const POSTGRES_SCRIPT = `
unset PGHOST PGHOSTADDR PGSERVICE PGOPTIONS
user=$1
[ -z "$2" ] || export PGPORT="$2"
command -v psql >/dev/null && command -v pg_isready >/dev/null || { echo 'the image lacks psql or pg_isready'; exit 1; }
sql() { psql -XwAtq -h "$host" -U "$user" -d template1 -c "$1"; }
IFS= read -r new
status=${NOT_READY}
while IFS= read -r PGPASSWORD; do
  export PGPASSWORD
  for host in '' 127.0.0.1; do
    pg_isready -q -h "$host" -U "$user" -d template1 || continue
    status=1
    output=$(sql 'select pg_is_in_recovery()' </dev/null 2>&1) || continue
    case $output in *t) exit 0;; esac
    output=$(printf '%s\\n%s\\n' "$new" "$new" | sql '\\password' 2>&1) && exit 0
    break 2
  done
  [ $status = 1 ] || break
done
printf '%s\\n' "$output"
exit $status`;

/** Error 1045 is a wrong password, and the errors from 2000 are those of the connection. */
const MYSQL_SCRIPT = `
unset MYSQL_HOST MARIADB_HOST
client=$(command -v mariadb || command -v mysql) || { echo 'the image lacks mariadb and mysql'; exit 1; }
IFS= read -r statement
status=1
while IFS= read -r MYSQL_PWD; do
  export MYSQL_PWD
  output=$(printf '%s\\n' "$statement" | "$client" --user="$1" --default-character-set=utf8mb4 2>&1) && exit 0
  case $output in
    *'ERROR 1045'*) ;;
    *'ERROR 20'*) status=${NOT_READY}; break;;
    *) break;;
  esac
done
printf '%s\\n' "$output"
exit $status`;

/** Returns the command that gives an account its password. The command logs in with the first of `candidates` that works. */
export function passwordCommand(
  { user, password, server }: Account,
  candidates: readonly string[],
): Omit<TaskCommand, 'containerId'> {
  const input = (first: string) =>
    [first, ...candidates.filter((one) => !one.includes('\n')), ''].join('\n');
  if (server.kind === 'postgres')
    return {
      command: ['sh', '-c', POSTGRES_SCRIPT, 'sh', user, server.port],
      input: input(password),
    };
  const accounts = server.hosts?.map(
    (host) => `${quoted(user)}@${quoted(host)} IDENTIFIED BY ${quoted(password)}`,
  );
  // Only MariaDB executes the comments that start with `M!`.
  const statement = accounts
    ? `ALTER USER IF EXISTS ${accounts.join(', ')}`
    : `SET PASSWORD = /*M! PASSWORD( */ ${quoted(password)} /*M! ) */`;
  return {
    command: ['sh', '-c', MYSQL_SCRIPT, 'sh', user],
    input: input(`SET sql_mode = ''; ${statement};`),
  };
}

const quoted = (text: string) => `'${text.replace(/[\\']/g, '\\$&')}'`;
