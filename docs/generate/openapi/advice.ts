import {
  MAX_MEASURED_SERVICES,
  MAX_RECOMMENDED_SERVICES,
} from '../../../shared/docker/api/advice.ts';
import { returns, type Section } from './operation.ts';
import { array, integer, ref, string } from './schema.ts';
import { READS } from './services.ts';

export const ADVICE: Section = {
  name: 'Diagnostics',
  description:
    'Problems of the cluster, and failures and resource recommendations of services. See docs/reference/problems.md and docs/guides/resources.md.',
  operations: {
    'GET /problems': {
      id: 'ProblemList',
      summary: "List the cluster's problems",
      description: 'Also responds without a quorum.',
      ...READS,
      responses: returns('The problems.', ref('Problems')),
    },
    'GET /services/{id}/failures': {
      id: 'ServiceFailures',
      summary: "Get the recent failures of a service's tasks",
      description:
        'Reports failures of the last hour, and older ones from which a replica has not recovered.',
      ...READS,
      query: {
        'tail?': integer(
          'Number of log lines, from 0 to 100. The default is 10, and the message of an error whose trace is longer.',
        ),
      },
      responses: returns('The failures.', ref('Failures')),
    },
    'GET /cluster/service-usage': {
      id: 'ClusterServiceUsage',
      summary: 'Measure the current CPU and memory usage of services',
      description:
        "A service that does not exist, or is outside of the caller's scope, is omitted.",
      role: 'viewer',
      query: { service: string(`An ID. Repeat it for up to ${MAX_MEASURED_SERVICES} services.`) },
      responses: returns(
        'One result for each service. A figure that is unknown is absent.',
        array(ref('ServiceUsage')),
      ),
    },
    'GET /cluster/usage-history': {
      id: 'ClusterUsageHistory',
      summary: 'Get the CPU and memory usage of a service or a node in the last day or week',
      description:
        'Each node keeps its own part. The warnings name the nodes whose part is missing.',
      ...READS,
      query: {
        'service?': string('Name or ID. Exactly one of `service` and `node` is required.'),
        'node?': string('Name or ID.'),
        'range?': string(
          '`day` (the default) in steps of a minute, or `week` in steps of 15 minutes.',
        ),
      },
      responses: returns('The averages, releases and OOM kills.', ref('UsageHistory')),
    },
    'GET /recommendations': {
      id: 'ServiceRecommend',
      summary: 'Recommend CPU and memory reservations and limits',
      ...READS,
      query: {
        service: string(`Name or ID. Repeat it for up to ${MAX_RECOMMENDED_SERVICES} services.`),
      },
      responses: returns('One result for each service.', array(ref('Recommendation'))),
    },
  },
};
