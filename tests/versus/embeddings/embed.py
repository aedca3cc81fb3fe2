"""Writes the embeddings of WordNet's shorter definitions, for `versus search`.

Usage: embed.py WORDNET_FOLDER OUTPUT_FILE. The output has one row of 384 little-endian f32 for each definition.
"""

import random
import sys
from itertools import groupby
from pathlib import Path

import numpy as np
import onnxruntime
from huggingface_hub import hf_hub_download
from tokenizers import Tokenizer

MODEL = "Xenova/all-MiniLM-L6-v2"
DIMENSIONS = 384
ROWS = 101_000
BATCH_ROWS = 32


def definitions(folder: Path) -> list[str]:
    """Returns the shortest distinct definitions, shuffled with a fixed seed."""
    lines = (line for path in folder.glob("data.*") for line in path.read_text().splitlines())
    # A definition follows a bar, and its examples are in quotes.
    texts = {line.split(" | ")[1].split('"')[0].strip("; ").lower() for line in lines if " | " in line} - {""}
    if len(texts) < ROWS:
        sys.exit(f"{folder} has only {len(texts)} definitions; name the folder with WordNet's data.noun")
    shortest = sorted(texts, key=lambda text: (len(text), text))[:ROWS]
    random.Random(1).shuffle(shortest)
    return shortest


def main(folder: Path, output: Path) -> None:
    tokenizer = Tokenizer.from_file(hf_hub_download(MODEL, "tokenizer.json")).compile()
    encodings = (tokenizer.encode(text) for text in definitions(folder))
    tokens = [encoding.ids[: sum(encoding.attention_mask)] for encoding in encodings]
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = 1
    model = onnxruntime.InferenceSession(hf_hub_download(MODEL, "onnx/model.onnx"), options)

    def length(row: int) -> int:
        return len(tokens[row])

    vectors = np.zeros((ROWS, DIMENSIONS), "<f4")
    # The texts of a batch have the same length, so they need no padding.
    for count, group in groupby(sorted(range(ROWS), key=length), key=length):
        rows = list(group)
        print(f"{len(rows)} texts of {count} tokens", flush=True)
        for start in range(0, len(rows), BATCH_ROWS):
            batch = rows[start : start + BATCH_ROWS]
            ids = np.array([tokens[row] for row in batch], np.int64)
            inputs = {"input_ids": ids, "attention_mask": np.ones_like(ids), "token_type_ids": np.zeros_like(ids)}
            means = model.run(None, inputs)[0].mean(axis=1)
            vectors[batch] = means / np.linalg.norm(means, axis=1, keepdims=True)
    vectors.tofile(output)


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]))
