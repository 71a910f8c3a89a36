// Recognizes the official images of databases.

import { officialImageName } from '../../docker/reference.ts';

const DATABASES: ReadonlySet<string> = new Set([
  ...['cassandra', 'couchdb', 'elasticsearch', 'influxdb', 'mariadb', 'mongo', 'mysql'],
  ...['neo4j', 'percona', 'postgres', 'redis'],
]);

export function isDatabaseImage(image: string): boolean {
  return DATABASES.has(officialImageName(image) ?? '');
}
