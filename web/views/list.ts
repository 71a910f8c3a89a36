import { type ComponentChildren, h } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';

type ListProps<T> = Readonly<{
  label: string;
  /** An undefined item is a row that has not been loaded yet. */
  items: readonly (T | undefined)[];
  rowHeight: number;
  keyOf: (item: T) => string;
  draw: (item: T) => ComponentChildren;
  /** Called when a row is activated. If absent, rows cannot be opened. */
  open?: (item: T) => void;
  empty: string;
  /** Called with the position of the first rendered row when it changes. */
  onScrolled?: (first: number) => void;
}>;

/** Number of extra rows rendered above and below the viewport. */
const OVERSCAN_ROWS = 5;

/**
 * A virtualized list that renders only the visible rows. The arrow keys, Page Up, Page Down, Home and End move the
 * selection, and Enter opens it.
 */
export function List<T>(props: ListProps<T>) {
  const { label, items, rowHeight, keyOf, draw, open, empty, onScrolled } = props;
  const box = useRef<HTMLDivElement>(null);
  const [top, setTop] = useState(0);
  const [height, setHeight] = useState(600);
  // The key of the selected row, or its position if the row was not loaded when it was selected.
  const [chosen, setChosen] = useState<string | number>();
  useLayoutEffect(() => {
    const element = box.current;
    if (element === null) return;
    const observer = new ResizeObserver(() => setHeight(element.clientHeight));
    observer.observe(element);
    return () => observer.disconnect();
  }, []);
  const at =
    typeof chosen === 'number'
      ? chosen
      : items.findIndex((item) => item !== undefined && keyOf(item) === chosen);
  const first = Math.max(0, Math.floor(top / rowHeight) - OVERSCAN_ROWS);
  const last = Math.min(items.length, Math.ceil((top + height) / rowHeight) + OVERSCAN_ROWS);
  // After the list shrinks, the stored scroll position can be past its end.
  useEffect(() => {
    if (box.current && first >= items.length) setTop(box.current.scrollTop);
  }, [items.length]);
  useEffect(() => onScrolled?.(first), [first]);

  const move = (to: number) => {
    const target = Math.max(0, Math.min(items.length - 1, to));
    const item = items[target];
    const element = box.current;
    if (items.length === 0 || element === null) return;
    setChosen(item === undefined ? target : keyOf(item));
    const start = target * rowHeight;
    if (start < element.scrollTop) element.scrollTop = start;
    const end = start + rowHeight - element.clientHeight;
    if (end > element.scrollTop) element.scrollTop = end;
  };
  const onKeyDown = (event: KeyboardEvent) => {
    const page = Math.max(1, Math.floor(height / rowHeight) - 1);
    const targets: Readonly<Record<string, number>> = {
      ArrowDown: at + 1,
      ArrowUp: at - 1,
      PageDown: at + page,
      PageUp: at - page,
      Home: 0,
      End: items.length - 1,
    };
    const target = targets[event.key];
    const item = items[at];
    if (target !== undefined) move(target);
    else if (event.key === 'Enter' && item !== undefined && open !== undefined) open(item);
    else return;
    event.preventDefault();
  };
  const idOf = (index: number) => `${label.replaceAll(' ', '-')}-${index}`;
  return h(
    'div',
    {
      class: 'list',
      ref: box,
      role: 'listbox',
      tabIndex: 0,
      'aria-label': label,
      'aria-activedescendant': at >= first && at < last ? idOf(at) : undefined,
      onScroll: (event: Event) => setTop((event.currentTarget as HTMLElement).scrollTop),
      onKeyDown,
    },
    items.length === 0 && h('p', { class: 'empty' }, empty),
    h(
      'div',
      { class: 'rows', role: 'presentation', style: { height: `${items.length * rowHeight}px` } },
      items.slice(first, last).map(
        (item, index) =>
          item !== undefined &&
          h(
            'div',
            {
              key: keyOf(item),
              id: idOf(first + index),
              class: open ? 'row opens' : 'row',
              role: 'option',
              'aria-selected': first + index === at,
              'aria-setsize': items.length,
              'aria-posinset': first + index + 1,
              style: { height: `${rowHeight}px`, top: `${(first + index) * rowHeight}px` },
              onClick: () => {
                setChosen(keyOf(item));
                open?.(item);
              },
            },
            draw(item),
          ),
      ),
    ),
  );
}
