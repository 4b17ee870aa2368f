#!/usr/bin/env node
// Users' aliases and Slurm commands name this path. npm links the other one, which starts sooner.
import "./rimrock.cjs";
