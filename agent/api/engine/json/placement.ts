import type {
  ExplainServiceResponse,
  PlannedTask,
  PlanServiceResponse,
} from '../../../../shared/gen/shoal/v1/control.ts';
import { accountField } from './node-account.ts';
import { taskState } from './task.ts';

/** Returns the response of `GET /services/{id}/explain`, which explains the placement of a service's tasks. */
export function explanationJson(explained: ExplainServiceResponse) {
  return {
    ServiceID: explained.serviceId,
    ServiceName: explained.serviceName,
    Nodes: explained.nodes.map((node) => ({
      NodeID: node.nodeId,
      Hostname: node.hostname,
      ...(node.refusal !== '' && { Refusal: node.refusal }),
      TasksOfService: node.tasksOfService,
      Tasks: node.tasks,
      Next: node.next,
      ...accountField(node.account),
    })),
    Tasks: explained.tasks.map((task) => ({
      ID: task.taskId,
      Name: task.name,
      State: taskState.encode(task.state),
      ...(task.nodeId !== '' && { NodeID: task.nodeId, Hostname: task.hostname }),
      Reason: task.reason,
    })),
    MoreTasks: explained.moreTasks,
    ...(explained.expectedSize !== undefined && { ExpectedSize: explained.expectedSize }),
    ...(explained.canary !== undefined && { Canary: explained.canary }),
    ...(explained.oneCopy !== undefined && { OneCopy: explained.oneCopy }),
    ...(explained.killedTasks !== undefined && { KilledTasks: explained.killedTasks }),
    ...(explained.failedUpdate !== undefined && { FailedUpdate: explained.failedUpdate }),
    ...(explained.rebalancing !== '' && { Rebalancing: explained.rebalancing }),
  };
}

/** Returns the dry-run result of `POST /services/plan` and `POST /services/{id}/plan`. */
export function planJson(plan: PlanServiceResponse) {
  return {
    ServiceName: plan.serviceName,
    Tasks: plan.tasks.map(plannedJson),
    Displaced: plan.displaced.map(plannedJson),
    MoreTasks: plan.moreTasks,
    Kept: plan.kept,
    ...(plan.note !== '' && { Note: plan.note }),
  };
}

function plannedJson({ name, from, to, reason }: PlannedTask) {
  return {
    Name: name,
    ...(from !== '' && { From: from }),
    ...(to !== '' && { To: to }),
    ...(reason !== '' && { Reason: reason }),
  };
}
