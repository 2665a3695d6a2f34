// Writes payment files in the fixed-width GBK format of the `fund-payment` adapter.
import { hash } from "node:crypto";

const FEN = 48_000;
/** The GBK codes of ten common surnames: 王李张刘陈杨赵黄周吴. */
const SURNAMES = ["cdf5", "c0ee", "d5c5", "c1f5", "b3c2", "d1ee", "d5d4", "bbc6", "d6dc", "cee2"];

const digits = (value: number, length: number) => String(value).padStart(length, "0");

/** Returns a payee's name as GBK bytes in a Latin-1 string. The given name has two characters of GB 2312, level 1. */
function name(payee: number): string {
  const random = hash("sha256", String(payee), "buffer");
  const given = [1, 3].flatMap((at) => [0xb0 + (random[at] % 39), 0xa1 + (random[at + 1] % 94)]);
  return Buffer.concat([Buffer.from(SURNAMES[random[0] % SURNAMES.length], "hex"), Buffer.from(given)]).toString("latin1");
}

/** Returns the payroll of a month of 2017. Every month pays the same payees, once each. */
export function payroll(month: number, payees: number): Buffer {
  const period = `2017${digits(month, 2)}`;
  const header = `H220171UD${period}01UD ${period}${digits(payees, 8)}${digits(payees * FEN, 14)}${period}10`;
  const payments = Array.from({ length: payees }, (_, payee) => {
    const account = `6228650${digits(payee, 11)}0`;
    return `D${digits(payee + 1, 8)}${name(payee).padEnd(30)}${account.padEnd(32)}${digits(FEN, 12)}`;
  });
  return Buffer.from([header, ...payments].map((line) => `${line.padEnd(98)}\r\n`).join(""), "latin1");
}
