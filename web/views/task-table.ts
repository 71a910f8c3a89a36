import { h } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import type { TaskFilter, TaskPage, TaskRow } from '../../shared/dashboard/tasks.ts';
import { watchValue } from '../io/feeds.ts';
import { fetchTaskPage } from '../io/tasks.ts';
import { List } from './list.ts';
import { Panel, type ViewContext } from './parts.ts';
import { drawTask } from './rows.ts';
import { emptyText, filterButtons } from './tables.ts';

/** The table loads the block with its first visible row, the block before it, and the two blocks after it. */
const BLOCK_ROWS = 50;
const LOADED_ROWS = 4 * BLOCK_ROWS;
const NO_COUNTS = { all: 0, bad: 0, busy: 0 };

type Loaded = TaskPage & Readonly<{ filter: TaskFilter; offset: number }>;

/** The table of all tasks. It loads only the rows around the visible ones. */
export function TaskTable({ shared }: Readonly<{ shared: ViewContext }>) {
  const { cluster, navigate, query } = shared;
  const [filter, setFilter] = useState<TaskFilter>('all');
  const [offset, setOffset] = useState(0);
  const [loaded, setLoaded] = useState<Loaded>();
  useEffect(() => {
    const stop = new AbortController();
    const request = { search: query, filter, offset, limit: LOADED_ROWS };
    watchValue(
      () => fetchTaskPage(request, stop.signal),
      (page) => setLoaded({ ...page, filter, offset }),
      stop.signal,
    );
    return () => stop.abort();
  }, [query, filter, offset]);
  const items = useMemo(
    () =>
      Array.from(
        { length: loaded?.counts[loaded.filter] ?? 0 },
        (_, index) => loaded?.rows[index - loaded.offset],
      ),
    [loaded],
  );
  const buttons = filterButtons(loaded?.counts ?? NO_COUNTS, filter, setFilter);
  return h(
    Panel,
    { name: 'page', title: 'Tasks', aside: buttons },
    h(List<TaskRow>, {
      label: 'tasks',
      items,
      rowHeight: 38,
      keyOf: ({ id }) => id,
      open: ({ id }) => navigate({ kind: 'task', id }),
      empty: loaded === undefined ? 'Loading…' : emptyText(query, 'No tasks.'),
      draw: (task) => drawTask(task, cluster),
      onScrolled: (first) =>
        setOffset(Math.max(0, Math.floor(first / BLOCK_ROWS) - 1) * BLOCK_ROWS),
    }),
  );
}
