import { STORE_NAMES } from '../../../shared/docker/api/disk-usage.ts';
import { returns, type Section } from './operation.ts';
import { array, boolean, integer, object, string } from './schema.ts';

const USED = { 'UsedBytes?': integer('Absent if the size could not be measured in time.') };

export const DISK_USAGE: Section = {
  name: 'Disk usage',
  description: 'The route of `shoal node df`. See docs/reference/disk-usage.md.',
  schemas: {},
  operations: {
    'GET /cluster/disk-usage': {
      id: 'ClusterDiskUsage',
      summary: "Measure what uses each node's disk",
      description:
        'A host that is not a manager reports only itself, and requires the hosts permission.',
      role: 'viewer',
      query: {
        'node?': array(string(), 'Host names or IDs. The default is all nodes.'),
        'disksOnly?': boolean(
          'Report only `Disks`, which needs no measurement. Nodes before 0.4.0 also report `Volumes`.',
        ),
      },
      responses: returns(
        'The result of each node.',
        object({
          Nodes: array(
            object({
              ID: string(),
              Hostname: string(),
              'Usage?': object({
                Disks: array(
                  object({
                    Path: string(),
                    SizeBytes: integer(),
                    FreeBytes: integer(),
                    KeptBytes: integer('The free space at which Shoal stops writing.'),
                  }),
                ),
                Stores: array(
                  object({
                    Name: string(`One of ${STORE_NAMES.join(', ')}. Later versions can add names.`),
                    ...USED,
                    'LimitBytes?': integer(),
                  }),
                  'Empty if the caller lacks the hosts permission.',
                ),
                Volumes: array(
                  object({
                    Name: string(),
                    ...USED,
                    Unused: boolean('True if it is known that no container or service uses it.'),
                  }),
                  "The local volumes. Without the hosts permission, only those in the caller's scope.",
                ),
              }),
              'Problem?': string('Why the usage is unknown.'),
            }),
          ),
          Warnings: array(string()),
        }),
      ),
    },
  },
};
