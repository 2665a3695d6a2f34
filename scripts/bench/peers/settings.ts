// Settings of the Node-RED of `make bench NAME=peers`. The function nodes of flows.json call amqplib through `functionGlobalContext`, as
// Node-RED's manual says, and messages go through the flow in batches.
import { type ConfirmChannel, type ConsumeMessage, connect } from "amqplib";
import { line, mapped, orders, type Payment, valid } from "./payments.ts";

const BATCH = 500;
/** Longest wait for a batch to fill, in milliseconds. */
const LINGER = 10;

type Payments = { id: string; body: Buffer }[];

const channels = new Map<string, Promise<ConfirmChannel>>();
const seen = new Set<string>();
let made = 0;
let received = 0;

async function open(): Promise<ConfirmChannel> {
  const channel = await (await connect(orders.url)).createConfirmChannel();
  await channel.prefetch(4 * BATCH);
  return channel;
}

/** One channel and connection for each queue and direction. */
function channel(name: string): Promise<ConfirmChannel> {
  const opened = channels.get(name) ?? open();
  channels.set(name, opened);
  return opened;
}

const road = {
  /** Gives what arrives in a queue to `give`, a batch at a time. */
  async listen(queue: string, give: (batch: ConsumeMessage[]) => void): Promise<void> {
    let batch: ConsumeMessage[] = [];
    let timer: NodeJS.Timeout | undefined;
    const hand = (): void => {
      clearTimeout(timer);
      give(batch);
      batch = [];
    };
    await (await channel(`from ${queue}`)).consume(queue, (message) => {
      if (!message) throw new Error(`the queue ${queue} is gone`);
      if (batch.push(message) === 1) timer = setTimeout(hand, LINGER);
      if (batch.length === BATCH) hand();
    });
  },

  /** The next payments of the file, mapped; none at its end. */
  payments(): Payments {
    const from = made;
    made = Math.min(made + BATCH, orders.records);
    return Array.from({ length: made - from }, (_, n) => {
      const payment = mapped(line(from + n));
      return { id: payment.payment_no as string, body: Buffer.from(JSON.stringify(payment)) };
    });
  },

  /** Those that the schema allows; the others are refused and go to the dead letters. */
  async checked(batch: ConsumeMessage[]): Promise<ConsumeMessage[]> {
    const from = await channel("from one");
    return batch.filter((message) => {
      const good = valid(JSON.parse(message.content.toString()) as Payment);
      if (!good) from.reject(message, false);
      return good;
    });
  },

  /** Returns when the broker has all of them. */
  async publish(queue: string, payments: Payments): Promise<void> {
    const to = await channel(`to ${queue}`);
    for (const { id, body } of payments) {
      to.sendToQueue(queue, body, { persistent: true, mandatory: true, messageId: id, contentType: "application/json" });
    }
    await to.waitForConfirms();
  },

  /** One ack for all up to the last: whatever came before it is confirmed or refused. */
  async ack(queue: string, batch: ConsumeMessage[]): Promise<void> {
    const last = batch.at(-1);
    if (last) (await channel(`from ${queue}`)).ack(last, true);
  },

  /** Tells the referee when all are there, and of every batch too many. */
  async count(batch: ConsumeMessage[]): Promise<void> {
    received += batch.length;
    for (const message of batch) seen.add(message.properties.messageId as string);
    const report = { received, distinct: seen.size };
    if (received >= orders.good) await road.publish("done", [{ id: "done", body: Buffer.from(JSON.stringify(report)) }]);
  },
};

const settings = {
  // No editor, no API, no port.
  httpAdminRoot: false,
  httpNodeRoot: false,
  httpStatic: false,
  uiHost: "127.0.0.1",
  telemetry: { enabled: false, updateNotification: false },
  functionGlobalContext: { road },
  functionExternalModules: false,
  credentialSecret: false,
  logging: { console: { level: "error" } },
};

// Node-RED reads its settings with `require`.
export { settings as "module.exports" };
