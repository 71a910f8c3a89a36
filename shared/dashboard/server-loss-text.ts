import type { ServerLossJson } from '../docker/api/server-loss.ts';
import { humanDuration } from '../docker/duration.ts';

const MAX_NAMED = 3;
const SHORTAGES = {
  'may-not-fit': 'may not fit at peaks',
  'does-not-fit': 'does not fit in memory',
};

/** Describes what the loss of a server would do to a stack, with a line for each such server, the memory, the doubts and the advice. */
export function serverLossLines(loss: ServerLossJson, nowMs: number): string[] {
  const { Stack, Servers, Advice, Doubts = [], Memory, MemoryDetail } = loss;
  const lines = Servers.slice(0, MAX_NAMED).map((server) => {
    const { Hostname, Services, Data, BackupAt, WithoutBackup, HoldsBackups } = server;
    const stops = `Losing ${Hostname} would stop ${listed(Services)}`;
    if (Data.length === 0) return `${stops}, but lose no stored data.`;
    const lost =
      WithoutBackup.length > 0
        ? [
            `data that has no backup${HoldsBackups ? ' on another server' : ''} (${listed(WithoutBackup)})`,
          ]
        : [];
    if (BackupAt !== undefined) {
      const age = humanDuration(Math.max(0, nowMs - Date.parse(BackupAt))).toLowerCase();
      const saved = Data.filter((name) => !WithoutBackup.includes(name));
      lost.push(`what was written since the backup ${age} ago (${listed(saved)})`);
    }
    const start = Services.length > 0 ? `${stops}, and` : `Losing ${Hostname} would`;
    return `${start} lose ${lost.join(' and ')}.`;
  });
  const more = Servers.length - MAX_NAMED;
  const shortage = (Memory === 'may-not-fit' || Memory === 'does-not-fit') && SHORTAGES[Memory];
  const unknown =
    Servers.length > 0 || shortage
      ? 'Also unknown'
      : `It is unknown whether stack ${Stack} would survive the loss of a server`;
  const fits = Memory === 'fits' ? ' It fits in the memory of the others.' : '';
  return [
    ...(loss.Survives ? [`Stack ${Stack} survives the loss of any one server.${fits}`] : lines),
    ...(more > 0 ? [`Further servers that stack ${Stack} depends on: ${more}.`] : []),
    ...(shortage
      ? [`After the loss of a server, stack ${Stack} ${shortage}: ${MemoryDetail}.`]
      : []),
    ...(Doubts.length > 0 ? [`${unknown}: ${Doubts.join('; ')}.`] : []),
    ...(Advice === '' ? [] : [`  -> ${Advice}`]),
  ];
}

function listed(names: readonly string[]): string {
  const more = names.length - MAX_NAMED;
  return names.slice(0, MAX_NAMED).join(', ') + (more > 0 ? ` and ${more} more` : '');
}
