import { diskPressureFindings } from '../../doctor/disk-pressure.ts';
import { findings } from '../../doctor/findings.ts';
import { json } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';
import { withDeadline } from './common.ts';

type Deps = Pick<EngineDeps, 'clock' | 'disk' | 'examine'>;

const TIMEOUT_MS = 20_000;

/** Route for `shoal doctor`. Docker has no equivalent. */
export function doctorRoutes({ clock, examine, disk }: Deps): Route[] {
  return [
    [
      'GET /doctor',
      async ({ signal }) => {
        const check = await withDeadline(clock, TIMEOUT_MS, signal, examine);
        return json({
          Findings: [...diskPressureFindings(disk.check()), ...findings(check)].map(
            ({ check, level, text, remedy }) => ({
              Check: check,
              Level: level,
              Text: text,
              Remedy: remedy,
            }),
          ),
        });
      },
    ],
  ];
}
