#!/usr/bin/env node
import { launch } from "./launch.cjs";

await launch("rimrock-agent");
