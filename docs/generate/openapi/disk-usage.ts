import { returns, type Section } from './operation.ts';
import { array, boolean, ref, string } from './schema.ts';

export const DISK_USAGE: Section = {
  name: 'Disk usage',
  description: 'The route of `shoal node df`. See docs/reference/disks.md.',
  operations: {
    'GET /cluster/disk-usage': {
      id: 'ClusterDiskUsage',
      summary: "Measure what uses each node's disk",
      description:
        'A host that is not a manager reports only itself, and requires the hosts permission.',
      role: 'viewer',
      query: {
        'node?': array(string(), 'Host names or IDs. The default is all nodes.'),
        'disksOnly?': boolean('Report only `Disks`, which needs no measurement.'),
      },
      responses: returns('The result of each node.', ref('DiskUsage')),
    },
  },
};
