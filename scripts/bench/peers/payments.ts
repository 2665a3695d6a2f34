// The payments of `make bench NAME=peers` in TypeScript: made, mapped, checked. CIVILHUB_PEERS names the file with the referee's orders.
import { createHmac } from "node:crypto";
import { readFileSync } from "node:fs";
import { Ajv2020 } from "ajv/dist/2020.js";
import addFormats from "ajv-formats";

type Row = Record<"T" | "XH" | "HM" | "ZHH" | "JE" | "FHM" | "SJ", string>;
export type Payment = Record<string, string>;

interface Orders {
  url: string;
  records: number;
  good: number;
  wrong_every: number;
  persons: number;
  key: string;
  header: Record<"PCH" | "YT" | "NY" | "RQ", string>;
  purposes: string[];
  banks: Record<string, string>;
  schema: object;
}

export const orders = JSON.parse(readFileSync(process.env.CIVILHUB_PEERS ?? "", "utf8")) as Orders;
const purposes = new Set(orders.purposes);
const ajv = new Ajv2020({ strict: false });
addFormats.default(ajv);
ajv.addFormat("resident-id", true); // no payment has one
const schema = ajv.compile(orders.schema);

/** As src/bench/pipeline.rs makes them, but some are worth nothing, which the schema refuses. */
export function line(n: number): Row {
  const cents = n % orders.wrong_every === 0 ? 0 : 48_000;
  const account = `6228650${String(n % orders.persons).padStart(11, "0")}0`;
  return { T: "D", XH: String(n).padStart(8, "0"), HM: "张伟", ZHH: account, JE: String(cents).padStart(12, "0"), FHM: "    ", SJ: "        " };
}

/** What adapters/fund-payment/pay.vrl says. */
export function mapped(row: Row): Payment {
  const { PCH, YT, NY, RQ } = orders.header;
  const [batch, purpose, account, cents] = [PCH.trim(), YT.trim(), row.ZHH.replace(/\s/g, ""), row.JE.replace(/^0+(?=\d{3})/, "")];
  if (!purposes.has(purpose)) throw new Error(`unknown purpose ${purpose}`);
  const payment: Payment = {
    payment_no: batch + row.XH.trim().padStart(8, "0"),
    batch_no: batch,
    purpose,
    period: NY,
    payee_ref: `account:${createHmac("sha256", orders.key).update(account).digest("hex")}`,
    payee_name: row.HM.normalize("NFKC").trim(),
    account_no: account,
    amount: `${cents.slice(0, -2)}.${cents.slice(-2)}`,
    status: "SENT",
    sent_at: `${RQ.slice(0, 4)}-${RQ.slice(4, 6)}-${RQ.slice(6)}T00:00:00+08:00`,
  };
  const bank = orders.banks[account.slice(0, 6)];
  if (bank) payment.bank_code = bank;
  return payment;
}

export function valid(payment: unknown): boolean {
  return schema(payment);
}
