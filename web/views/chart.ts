import { h } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import uPlot from 'uplot';
import { themeChanges } from '../io/theme.ts';

const HEIGHT = 150;

type Props = Readonly<{
  /** Called once, when the chart is created. */
  options: () => Omit<uPlot.Options, 'width' | 'height'>;
  data: uPlot.AlignedData;
}>;

/** A chart that follows the width of its container and the theme. */
export function Chart({ options, data }: Props) {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  useEffect(() => {
    const element = box.current;
    if (element === null) return;
    const size = () => ({ width: element.clientWidth, height: HEIGHT });
    const chart = new uPlot({ ...options(), ...size() }, data, element);
    plot.current = chart;
    const observer = new ResizeObserver(() => chart.setSize(size()));
    observer.observe(element);
    const scheme = matchMedia('(prefers-color-scheme: dark)');
    const redraw = () => chart.redraw();
    scheme.addEventListener('change', redraw);
    themeChanges.addEventListener('change', redraw);
    return () => {
      scheme.removeEventListener('change', redraw);
      themeChanges.removeEventListener('change', redraw);
      observer.disconnect();
      chart.destroy();
    };
  }, []);
  useEffect(() => plot.current?.setData(data), [data]);
  return h('div', { class: 'chart', ref: box });
}

/** Returns a getter for a stylesheet colour, so that the chart follows changes between light and dark themes. */
export const colour = (name: string) => () =>
  getComputedStyle(document.body).getPropertyValue(name);

export const AXIS = { stroke: colour('--quiet'), ticks: { show: false }, font: '11px system-ui' };
export const GRID = { stroke: colour('--line'), width: 1 };

/** Returns the indexes of the samples of a series whose neighbours are both gaps. */
export function isolatedSamples(chart: uPlot, series: number): number[] | null {
  const values = [...(chart.data[series] ?? [])];
  const isSet = (index: number) => typeof values[index] === 'number';
  const found = [...values.keys()].filter((at) => isSet(at) && !isSet(at - 1) && !isSet(at + 1));
  return found.length > 0 ? found : null;
}
