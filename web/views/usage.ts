import { h } from 'preact';
import type { ServiceUsageJson } from '../../shared/docker/api/advice.ts';
import type { ServiceRow } from '../model.ts';
import { sizeText, usageTexts } from '../usage.ts';
import { Links } from './parts.ts';
import { type Polled, usePolled } from './use-polled.ts';

/** Polls the current CPU and memory usage of the services in `query`. */
export function useUsage(query: string | undefined): Polled<readonly ServiceUsageJson[]> {
  return usePolled(query && `cluster/service-usage?${query}`, { pauseMs: 5_000 });
}

/** Shows the URLs of a service, and the CPU and memory that its tasks use. */
export function ServiceSummary({ service }: Readonly<{ service: ServiceRow }>) {
  const { id, addresses, running, memoryLimitBytes } = service;
  const { value, problem } = useUsage(running > 0 ? `service=${id}` : undefined);
  const [usage] = value ?? [];
  const { cpu, memory, note } = usageTexts(usage, running);
  const { MaxMemoryBytes, Tasks = 0, CPU } = usage ?? {};
  const details = [
    Tasks > 1 && MaxMemoryBytes !== undefined && `largest task ${sizeText(MaxMemoryBytes)}`,
    memoryLimitBytes > 0 && `limit ${sizeText(memoryLimitBytes)} per task`,
  ].filter(Boolean);
  const warning = problem === '' ? note : `The usage is unknown: ${problem}`;
  return h(
    'dl',
    { class: 'facts', 'aria-label': 'usage and URLs' },
    addresses.length > 0 && [h('dt', null, 'URL'), h('dd', null, h(Links, { addresses }))],
    running > 0 && [
      h('dt', null, 'CPU'),
      h('dd', null, CPU === undefined ? cpu : `${cpu} cores`),
      h('dt', null, 'Memory'),
      h(
        'dd',
        null,
        memory,
        details.length > 0 && h('span', { class: 'quiet' }, ` · ${details.join(' · ')}`),
      ),
      warning !== '' && [h('dt', null), h('dd', { class: 'quiet' }, warning)],
    ],
  );
}
