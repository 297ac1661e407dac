/** Basic credentials are UTF-8. */
import { expect, onTestFinished, test } from "vitest";
import { within } from "../service/lab.ts";
import { errorIn, Site } from "./site.ts";

test("the error for a password in Latin-1 names the encoding", async () => {
  const { site, lab, node } = await Site.singleNode();
  onTestFinished(async () => {
    await site.close();
    await lab.close();
  });
  const read = (login: string, encoding: BufferEncoding) => {
    const authorization = `Basic ${Buffer.from(login, encoding).toString("base64")}`;
    return site.send("/keys/a/", { headers: { authorization } });
  };
  expect((await read("root:grün", "latin1")).status).toBe(200);
  await node.service.users.enable("grün", within(60_000));
  expect((await read("root:grün", "utf8")).status).toBe(200);
  // The error does not reveal whether the user or the password is right.
  for (const login of ["root:grün", "root:grön", "jörg:secret"]) {
    expect(errorIn(await read(login, "latin1"))).toMatchObject({
      code: "WRONG_PASSWORD",
      error: expect.stringContaining("not UTF-8"),
    });
  }
  expect(errorIn(await read("root:grön", "utf8")).error).not.toContain("UTF-8");
});
