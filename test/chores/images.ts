// The images of the drawn projects. stand-ins.ts builds each of them from BusyBox.

import type { PlaceName } from './places.ts';

export type Image = Readonly<{
  repository: string;
  /** Two versions with the same data format. The example's images have other tags. */
  tags: readonly [string, string];
  port: number;
  /** The image's `VOLUME`. */
  volume?: Readonly<{ target: string; place: PlaceName }>;
  /** The file that a database creates in its data directory when it starts. */
  marker?: string;
}>;

const database = (target: string) => ({ target, place: 'databaseVolume' }) as const;

export const DATABASES: readonly Image[] = [
  {
    repository: 'postgres',
    tags: ['16.1', '16.2'],
    port: 5432,
    volume: database('/var/lib/postgresql/data'),
    marker: 'PG_VERSION',
  },
  {
    repository: 'mariadb',
    tags: ['11.4.1', '11.4.2'],
    port: 3306,
    volume: database('/var/lib/mysql'),
    marker: 'ibdata1',
  },
  { repository: 'redis', tags: ['6.2.1', '6.2.2'], port: 6379, volume: database('/data') },
];

export const APPLICATIONS: readonly Image[] = [
  { repository: 'acme/shop', tags: ['1', '2'], port: 8000 },
  {
    repository: 'acme/wiki',
    tags: ['1', '2'],
    port: 8000,
    volume: { target: '/var/www/pages', place: 'imageVolume' },
  },
  {
    repository: 'acme/spring',
    tags: ['1', '2'],
    port: 8080,
    volume: { target: '/tmp', place: 'temporaryVolume' },
  },
];
