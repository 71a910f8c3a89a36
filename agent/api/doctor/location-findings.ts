import type { VolumeLocationJson } from '../../../shared/docker/api/volume-location.ts';
import { PLACE_VOLUME_LABEL } from '../../../shared/labels/names.ts';
import { ok, problem, warning } from './finding.ts';
import type { Finding } from './types.ts';

const CHECK = 'data';

/** Evaluates the records of the local volumes that services use. Returns no findings if there are none. */
export function locationFindings(locations: readonly VolumeLocationJson[]): Finding[] {
  const used = locations.filter(({ Services }) => Services.length > 0);
  const found = used.flatMap(ofVolume);
  const atRisk = new Set(
    used.filter(({ Policy }) => Policy === 'prefer').flatMap(({ Services }) => Services),
  );
  if (atRisk.size > 0) {
    found.push(
      warning(
        CHECK,
        `these services start on an empty volume if their node fails: ${[...atRisk].sort().join(', ')}`,
        `to make a service wait for its data, run "docker service update --label-add ${PLACE_VOLUME_LABEL}=follow SERVICE"`,
      ),
    );
  }
  if (found.length > 0 || used.length === 0) return found;
  return [ok(CHECK, 'all tasks stay with their local volumes')];
}

function ofVolume({
  Volume,
  NodeName,
  Services,
  Waiting,
  LeftOn,
  Move,
}: VolumeLocationJson): Finding[] {
  const use = (node: string) => `"shoal volume use ${Volume} ${node}"`;
  const found: Finding[] = [];
  const leftOn = LeftOn.at(-1);
  if (Waiting !== '') found.push(problem(CHECK, `${Services.join(', ')} cannot start`, Waiting));
  else if (Move?.Problem) {
    const text = `volume ${Volume} cannot leave ${NodeName}: ${Move.Problem}`;
    found.push(warning(CHECK, text, 'fix the cause; Shoal retries automatically'));
  }
  if (leftOn !== undefined) {
    found.push(
      problem(
        CHECK,
        `${Services.join(', ')} started without the data of volume ${Volume}, which is on ${leftOn}`,
        `run ${use(leftOn)} to return to that data, or ${use(NodeName)} to keep the new data`,
      ),
    );
  }
  return found;
}
