// Runs the two sides of a comparison in alternating order, and prints their medians and ratios as a Markdown table.

/** The results of one run, by row label. */
export type Measures = Record<string, number>;

export interface Side<Result> {
  name: string;
  run(): Promise<Result>;
}

/** Returns the results of each side. Every second round reverses the order, so that a drift of the machine affects both. */
export async function alternate<Result>(sides: Side<Result>[], rounds: number): Promise<Result[][]> {
  const results = new Map(sides.map((side) => [side, [] as Result[]]));
  for (let round = 1; round <= rounds; round++) {
    for (const side of round % 2 === 1 ? sides : sides.toReversed()) {
      console.error(`round ${round} of ${rounds}: ${side.name}`);
      results.get(side)?.push(await side.run());
    }
  }
  return [...results.values()];
}

export function sum(values: Iterable<number>): number {
  return Iterator.from(values).reduce((total, value) => total + value, 0);
}

function median(values: number[]): number {
  const sorted = values.toSorted((one, other) => one - other);
  return (sorted[Math.floor((sorted.length - 1) / 2)] + sorted[Math.floor(sorted.length / 2)]) / 2;
}

function format(value: number): string {
  return value.toLocaleString("en", { maximumFractionDigits: value < 10 ? 2 : value < 100 ? 1 : 0 });
}

/** Prints each side's median with its range. With two sides, the last column divides the second median by the first. */
export function printTable(title: string, names: string[], results: Measures[][]): void {
  const labels = new Set(results.flat().flatMap((measures) => Object.keys(measures)));
  const rows = [...labels].map((label) => {
    const sides = results.map((runs) => runs.map((measures) => measures[label] ?? 0));
    const cells = sides.map((values) => {
      const [low, high] = [format(Math.min(...values)), format(Math.max(...values))];
      return format(median(values)) + (low === high ? "" : ` (${low} to ${high})`);
    });
    const [first, second] = sides.map(median);
    return [label, ...cells, ...(sides.length === 2 ? [first === 0 ? "" : (second / first).toFixed(2)] : [])];
  });
  const header = [title, ...names, ...(names.length === 2 ? ["ratio"] : [])];
  const widths = header.map((_, column) => Math.max(...[header, ...rows].map((row) => row[column].length)));
  console.log();
  for (const row of [header, widths.map((width) => "-".repeat(width)), ...rows]) {
    console.log(`| ${row.map((cell, at) => (at === 0 ? cell.padEnd(widths[at]) : cell.padStart(widths[at]))).join(" | ")} |`);
  }
}
