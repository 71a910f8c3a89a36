import type { ServiceJson } from '../../shared/docker/api/swarm.ts';
import { CRON_SCHEDULE_LABEL, CRON_TIME_ZONE_LABEL } from '../../shared/labels/names.ts';
import { ageText } from '../terminal/table.ts';
import { modeText, replicasText } from './job-progress.ts';

/** Reports whether the service is a job that runs on a schedule. */
export function hasSchedule({ Spec }: ServiceJson): boolean {
  const isJob = (Spec.Mode.ReplicatedJob ?? Spec.Mode.GlobalJob) !== undefined;
  return isJob && Spec.Labels?.[CRON_SCHEDULE_LABEL] !== undefined;
}

/** Formats the output of `service explain NAME` for a scheduled job. */
export function cronText(service: ServiceJson, nowMs: number): string {
  const { Spec, JobStatus } = service;
  const zone = Spec.Labels?.[CRON_TIME_ZONE_LABEL] ?? 'UTC';
  const last = JobStatus?.LastExecution;
  const next = JobStatus?.NextExecution;
  return [
    `${Spec.Name}: ${modeText(service)}, ${replicasText(service)}`,
    `Schedule: ${Spec.Labels?.[CRON_SCHEDULE_LABEL]} (${zone})`,
    last === undefined
      ? 'Last run: none yet'
      : `Last run: ${last}, ${ageText(nowMs - Date.parse(last))} ago`,
    next === undefined
      ? 'Next run: none (the schedule is suspended)'
      : `Next run: ${next}, in ${ageText(Date.parse(next) - nowMs)}`,
    '',
  ].join('\n');
}
