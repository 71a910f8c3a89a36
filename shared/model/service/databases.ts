// The databases and message brokers that Shoal recognizes. Every rule about them reads this table.

import { repositoryOf } from '../../docker/reference.ts';

/** How the official image of a database, and the images that are built from it, locate and initialize their data. */
export type DataLayout = Readonly<{
  /** The default data directory. */
  directory: string;
  /** The options and variables that select the data directory, in the order of their precedence. */
  locators: readonly string[];
  /** Matches the variables that the image applies only to an empty data directory. */
  initial?: RegExp;
  /** Whether the image runs the files in `SCRIPT_DIRECTORY`, which it does only for an empty data directory. */
  runsScripts?: true;
}>;

export type Database = Readonly<{
  name: string;
  /** The last parts of its repositories, in any registry and from any publisher. */
  images: readonly string[];
  /** The program to which its images pass their options. */
  server: string;
  /** Matches the program and the operands of a process that opens the files for writing. Defaults to `server`. */
  processes?: string;
  /** The data directories that no other program uses. A writable mount there identifies an image with another name. */
  directories: readonly string[];
  layout?: DataLayout;
  /** The name of a file that is only in its data directory. */
  marker?: string;
  /** Whether only a new major version changes the format of the data. */
  hasStableMinors?: true;
  /** The default ports, except the one in `client` and those that other programs commonly use. */
  ports?: readonly number[];
  /** The port of a protocol other than HTTP, and the words by which the URLs and variables of clients name the server. */
  client?: Readonly<{ protocol?: string; port: number; words: readonly string[] }>;
}>;

export const SCRIPT_DIRECTORY = '/docker-entrypoint-initdb.d';

/** From version 18, the official image has a directory for each major version in this one. */
export const POSTGRES_HOME = '/var/lib/postgresql';

export const POSTGRES = {
  name: 'PostgreSQL',
  images: [
    ...['postgres', 'postgresql', 'postgresql-repmgr', 'postgis', 'pgvector', 'pgvecto-rs'],
    ...['timescaledb', 'timescaledb-ha', 'pgautoupgrade'],
  ],
  server: 'postgres',
  marker: 'PG_VERSION',
  processes: 'postgres|postmaster|pg_resetwal|pg_ctl(cluster)? (.* )?(re)?start',
  directories: [POSTGRES_HOME, '/bitnami/postgresql'],
  layout: {
    directory: `${POSTGRES_HOME}/data`,
    locators: ['-D', 'PGDATA'],
    initial: /^POSTGRES_(PASSWORD|USER|DB|INITDB_ARGS|INITDB_WALDIR|HOST_AUTH_METHOD)(_FILE)?$/,
    runsScripts: true,
  },
  hasStableMinors: true,
  client: { port: 5432, words: ['postgres', 'postgresql', 'postgis', 'pg'] },
} as const satisfies Database;

export const MYSQL = {
  name: 'MySQL',
  images: ['mysql', 'mysql-server', 'mariadb', 'mariadb-galera', 'percona', 'percona-server'],
  server: 'mysqld',
  marker: 'ibdata1',
  processes: '(mysqld|mariadbd)(.safe)?',
  directories: ['/var/lib/mysql', '/bitnami/mysql', '/bitnami/mariadb'],
  layout: {
    directory: '/var/lib/mysql',
    locators: ['--datadir'],
    initial: /^(MYSQL|MARIADB)_((ROOT_)?PASSWORD(_HASH)?|USER|DATABASE|ROOT_HOST)(_FILE)?$/,
    runsScripts: true,
  },
  client: { port: 3306, words: ['mysql', 'mariadb'] },
} as const satisfies Database;

export const REDIS = {
  name: 'Redis',
  images: ['redis', 'redis-stack', 'redis-stack-server', 'valkey', 'keydb'],
  server: 'redis-server',
  processes: '(redis|valkey|keydb)-server',
  directories: ['/bitnami/redis', '/bitnami/valkey'],
  layout: { directory: '/data', locators: ['--dir'] },
  client: { port: 6379, words: ['redis', 'valkey'] },
} as const satisfies Database;

export const RABBITMQ = {
  name: 'RabbitMQ',
  images: ['rabbitmq'],
  server: 'rabbitmq-server',
  directories: ['/var/lib/rabbitmq', '/bitnami/rabbitmq'],
  layout: {
    directory: '/var/lib/rabbitmq/mnesia',
    locators: ['RABBITMQ_MNESIA_DIR', 'RABBITMQ_MNESIA_BASE'],
    initial: /^RABBITMQ_DEFAULT_(USER|PASS|VHOST)$/,
  },
  client: { protocol: 'AMQP', port: 5672, words: ['rabbitmq', 'amqp'] },
} as const satisfies Database;

const other = (
  name: string,
  server: string,
  images: string,
  directories: string,
  ...ports: number[]
): Database => ({
  name,
  ports,
  server,
  images: images.split(' '),
  directories: directories.split(' '),
});

export const DATABASES: readonly Database[] = [
  POSTGRES,
  MYSQL,
  REDIS,
  {
    name: 'MongoDB',
    images: ['mongo', 'mongodb', 'mongodb-community-server', 'percona-server-mongodb'],
    server: 'mongod',
    marker: 'WiredTiger',
    directories: ['/data/db', '/bitnami/mongodb'],
    layout: {
      directory: '/data/db',
      locators: ['--dbpath'],
      initial: /^MONGO_INITDB_(ROOT_USERNAME|ROOT_PASSWORD|DATABASE)(_FILE)?$/,
      runsScripts: true,
    },
    client: { port: 27017, words: ['mongo', 'mongodb'] },
  },
  RABBITMQ,
  other(
    'SQL Server',
    'sqlservr',
    'mssql/server mssql/rhel/server azure-sql-edge',
    '/var/opt/mssql',
    1433,
  ),
  other('Cassandra', 'cassandra', 'cassandra', '/var/lib/cassandra /bitnami/cassandra', 9042),
  other('ScyllaDB', 'scylla', 'scylla', '/var/lib/scylla', 9042),
  other('CouchDB', 'couchdb', 'couchdb', '/opt/couchdb/data /bitnami/couchdb', 5984),
  other('InfluxDB', 'influxd', 'influxdb', '/var/lib/influxdb /var/lib/influxdb2'),
  other('OpenSearch', 'opensearch', 'opensearch', '/usr/share/opensearch/data', 9200),
  other('etcd', 'etcd', 'etcd', '/var/lib/etcd /etcd-data /bitnami/etcd', 2379),
  other(
    'Elasticsearch',
    'elasticsearch',
    'elasticsearch elasticsearch-oss',
    '/usr/share/elasticsearch/data /bitnami/elasticsearch',
    9200,
  ),
  {
    ...other(
      'ClickHouse',
      'clickhouse-server',
      'clickhouse clickhouse-server',
      '/var/lib/clickhouse',
    ),
    processes: 'clickhouse.server',
  },
  {
    ...other('Neo4j', 'neo4j', 'neo4j', '/var/lib/neo4j/data /bitnami/neo4j', 7687),
    processes: 'neo4j( console| start)?$',
  },
  {
    ...other('CockroachDB', 'cockroach', 'cockroach', '/cockroach/cockroach-data', 26257),
    processes: 'cockroach start(-single-node)?',
  },
  {
    ...other(
      'Kafka',
      'kafka-server-start',
      'kafka cp-kafka',
      '/var/lib/kafka /bitnami/kafka',
      9092,
    ),
    processes: 'kafka-server-start(\\.sh)?',
  },
];

const PROCESSES = DATABASES.map(
  (one) => [new RegExp(`^(${one.processes ?? one.server})( |$)`), one] as const,
);

/** Returns the database that an image is named after. */
export function databaseOfImage(image: string): Database | undefined {
  const repository = repositoryOf(image);
  return DATABASES.find(({ images }) => images.some((name) => repository.endsWith(`/${name}`)));
}

/** Returns the database whose files a process opens for writing. `signature` has the process's program and its operands. */
export function databaseOfProcess(signature: string): Database | undefined {
  return PROCESSES.find(([pattern]) => pattern.test(signature))?.[1];
}

/** Returns the database that keeps its data at, or around, a path in a container. */
export function databaseOfDirectory(path: string): Database | undefined {
  return DATABASES.find(({ directories }) =>
    directories.some((directory) => `${path}/`.startsWith(`${directory}/`)),
  );
}
