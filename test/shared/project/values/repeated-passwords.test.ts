import test from 'ava';
import { withPassword } from '../../../../shared/project/values/repeated-passwords.ts';

const ROWS: readonly (readonly [earlier: string, variable: string, result?: string])[] = [
  ['app', 'DB_PASSWORD=app', 'NEW'],
  ['app', 'MYSQL_PWD=app', 'NEW'],
  ['app', 'POSTGRES_USER=app'],
  ['app', 'ENCRYPTION_KEY=app'],
  ['app', 'BACKUP_PASSPHRASE=app'],
  ['app', 'DB_PASSWORD=apple'],
  ['app', 'URL=postgres://app:app@app:5432/app', 'postgres://app:NEW@app:5432/app'],
  ['app', 'URL=redis://:app@cache', 'redis://:NEW@cache'],
  ['app', 'URL=postgres://app:apple@db/app'],
  ['app', 'URL=postgres://app@db/app'],
  ['app', 'URL=postgres://app:100%@db/app'],
  ['p@ss/1', 'URL=mysql://app:p%40ss%2F1@db', 'mysql://app:NEW@db'],
  ['p@ss', 'URL=mysql://app:p@ss@db', 'mysql://app:NEW@db'],
  ['app', 'URL=jdbc:mysql://db/app?password=app&a=1', 'jdbc:mysql://db/app?password=NEW&a=1'],
  ['app', 'DSN=Host=db;Username=app;Password=app', 'Host=db;Username=app;Password=NEW'],
  ['', 'DB_PASSWORD='],
];

for (const [earlier, variable, result] of ROWS) {
  test(`withPassword() ${result ? 'changes' : 'keeps'} ${variable} for "${earlier}"`, (t) => {
    const [name = '', value = ''] = variable.split(/=(.*)/s);
    const expected = result === undefined ? {} : { [name]: result };
    t.deepEqual(withPassword({ [name]: value }, earlier, 'NEW'), expected);
  });
}
