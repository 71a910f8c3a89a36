import { ALERT_SINK_TYPES } from '../../../shared/model/cluster/alert-sink.ts';
import { SEVERITIES } from '../../../shared/problems/kinds.ts';
import { DONE, returns, type Section } from './operation.ts';
import { array, boolean, object, oneOf, string } from './schema.ts';

export const ALERT_SINKS: Section = {
  name: 'Alert sinks',
  description:
    'The sinks for Slack, Discord, ntfy and email, and the heartbeat URLs. A sink is a config with the label `shoal.event-sink`.',
  operations: {
    'GET /cluster/alert-sinks': {
      id: 'AlertSinkList',
      summary: 'List the alert sinks',
      role: 'admin',
      responses: returns(
        'The sinks, sorted by name.',
        array(
          object({
            ID: string("The ID of the sink's config."),
            Name: string(),
            Type: oneOf([...ALERT_SINK_TYPES]),
            Secrets: array(string('The name of a secret that the sink uses.')),
            Error: string('The error of the last attempt to send a message, or empty.'),
            'MinSeverity?': oneOf(
              [...SEVERITIES],
              'The least severe alerts that the sink receives. Absent for a heartbeat URL.',
            ),
            'Previews?': boolean('Whether the sink receives the alerts of temporary stacks.'),
            'Deployments?': boolean('Whether the sink announces successful deployments.'),
          }),
        ),
      ),
    },
    'POST /cluster/alert-sinks/{name}/test': {
      id: 'AlertSinkTest',
      summary: 'Send a test message',
      description:
        'The leader sends the message once. The request fails unless the service accepts it for all recipients.',
      role: 'admin',
      responses: DONE,
    },
  },
};
