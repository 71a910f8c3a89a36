import { h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { MaintenanceJson } from '../../shared/docker/api/maintenance.ts';
import { get } from '../io/api.ts';
import { watchValue } from '../io/feeds.ts';
import { planNotice } from '../maintenance.ts';

/** Polls the cluster's upgrade or reboot. */
export function useMaintenance(): MaintenanceJson | undefined {
  const [status, setStatus] = useState<MaintenanceJson>();
  useEffect(() => {
    const stop = new AbortController();
    const read = () => get<MaintenanceJson>('cluster/maintenance?open=1', stop.signal);
    watchValue(read, setStatus, stop.signal);
    return () => stop.abort();
  }, []);
  return status;
}

/** Shows a banner while an upgrade or a reboot is open. */
export function MaintenanceBanner({ status }: Readonly<{ status: MaintenanceJson | undefined }>) {
  const notice = planNotice(status);
  if (notice === undefined) return null;
  return h(
    'p',
    { class: notice.isFailure ? 'banner' : 'banner notice', role: 'status' },
    h('strong', null, notice.title),
    notice.text,
  );
}
